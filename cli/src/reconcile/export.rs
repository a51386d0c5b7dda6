//! Reads the provider's export of its charges, which is a CSV file.
//!
//! The file is read as bytes, because only a few of its cells have to be text.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::Path;

use csv::{ByteRecord, ReaderBuilder, Trim};

use super::amount::{self, Unit, has_exponent, is_negative, is_zero};
use crate::failure::Failure;

/// The columns that each export must have.
const REQUIRED_COLUMNS: [&str; 4] = ["id", "amount", "amount_refunded", "status"];

/// How many digits of a downstream key a reference must have.
const KEY_DIGITS: usize = 32;

pub(super) struct Export {
    pub(super) columns: Columns,
    /// The rows of each charge, which have the same id. Identical rows count once. A row without an id
    /// is a charge of its own.
    charges: Vec<Vec<Row>>,
}

/// The headers of the file, and those that `--column` has given other names.
pub(super) struct Columns {
    headers: Vec<String>,
    renamed: HashMap<String, String>,
}

pub(super) struct Row {
    cells: ByteRecord,
    /// In lower case. It is empty if the file has no such column.
    pub(super) currency: String,
    pub(super) unit: Unit,
    /// Whether the row has an id, a status of `--paid`, and an amount that is not negative.
    pub(super) is_paid: bool,
    is_unrefunded: bool,
    id: usize,
    amount: usize,
    status: usize,
}

impl Export {
    pub(super) fn read(
        path: &Path,
        delimiter: u8,
        renamed: &[(String, String)],
        paid_statuses: &[String],
    ) -> Result<Self, Failure> {
        let unreadable =
            |error: csv::Error| Failure::new(format!("can't read {}: {error}", path.display()));
        let mut builder = ReaderBuilder::new();
        builder.delimiter(delimiter).trim(Trim::All).flexible(true);
        let mut reader = builder.from_path(path).map_err(unreadable)?;
        let headers = reader.byte_headers().map_err(unreadable)?.iter();
        let columns = Columns {
            headers: headers
                .map(|header| String::from_utf8_lossy(header).into_owned())
                .collect(),
            renamed: renamed
                .iter()
                .map(|(name, header)| (normalize(name), header.clone()))
                .collect(),
        };
        if let Some(name) = columns
            .renamed
            .keys()
            .find(|name| !REQUIRED_COLUMNS.contains(&name.as_str()))
        {
            return Err(Failure::new(format!(
                "--column can name only {REQUIRED_COLUMNS:?}, and not {name:?}"
            )));
        }
        let [id, amount, refunded, status] = REQUIRED_COLUMNS.map(|name| columns.find(name));
        let [id, amount, refunded, status] = [id?, amount?, refunded?, status?];
        let currency = columns.find("currency").ok();

        let mut charges: BTreeMap<Vec<u8>, Vec<Row>> = BTreeMap::new();
        let mut without_id = Vec::new();
        let mut seen = HashSet::new();
        for cells in reader.into_byte_records() {
            let cells = cells.map_err(unreadable)?;
            let lengths = Vec::from_iter(cells.iter().map(<[u8]>::len));
            // A spreadsheet can add rows of empty cells, and an editor lines of spaces.
            if cells.as_slice().is_empty() || !seen.insert((cells.as_slice().to_vec(), lengths)) {
                continue;
            }
            let cell = |column: usize| cells.get(column).unwrap_or_default();
            let bad_line = |problem: &str| {
                let (path, start) = (path.display(), first_cells(&cells));
                Failure::new(format!(
                    "the row of {path} that begins with {start:?} {problem}"
                ))
            };
            if cells.len() != columns.headers.len() {
                return Err(bad_line(
                    "does not have one cell for each header. Check its separators and quotes, or export the file again",
                ));
            }
            // A line with a total or with the headers would count as a charge, and could hide a missing
            // one from `--count`.
            if cell(status).is_empty() {
                return Err(bad_line(
                    "has no status. If it is not a charge, delete that row",
                ));
            }
            let is_header = |column: usize| {
                let header = columns.headers.get(column);
                header.is_some_and(|header| header.as_bytes() == cell(column))
            };
            if is_header(id) || is_header(status) {
                return Err(bad_line(
                    "repeats the headers, as where two downloads are joined. Delete that row",
                ));
            }
            if has_exponent(cell(amount)) || has_exponent(cell(refunded)) {
                return Err(bad_line(
                    "has an amount with an exponent. Export the file again, with each amount written out",
                ));
            }
            let is_status =
                |paid: &String| cell(status).eq_ignore_ascii_case(paid.trim().as_bytes());
            let charge_id = cell(id).to_vec();
            let row = Row {
                currency: String::from_utf8_lossy(currency.map_or_default(cell)).to_lowercase(),
                unit: Unit::Digits,
                is_paid: !charge_id.is_empty()
                    && paid_statuses.iter().any(is_status)
                    && !is_negative(cell(amount)),
                is_unrefunded: is_zero(cell(refunded)),
                id,
                amount,
                status,
                cells,
            };
            if charge_id.is_empty() {
                // Stripe lists an incomplete payment like this.
                without_id.push(vec![row]);
            } else {
                charges.entry(charge_id).or_default().push(row);
            }
        }
        Ok(Self {
            columns,
            charges: charges.into_values().chain(without_id).collect(),
        })
    }

    pub(super) fn read_in_hundredths(&mut self, currencies: &HashSet<String>) {
        for row in self.charges.iter_mut().flatten() {
            if currencies.contains(&row.currency) {
                row.unit = Unit::Hundredths;
            }
        }
    }

    /// Returns the rows of each charge.
    pub(super) fn charges(&self) -> &[Vec<Row>] {
        &self.charges
    }

    pub(super) fn rows_by_status(&self) -> BTreeMap<String, usize> {
        let mut counts = BTreeMap::new();
        for row in self.charges.iter().flatten() {
            *counts.entry(row.status()).or_default() += 1;
        }
        counts
    }
}

impl Columns {
    /// Returns the position of a column. Case does not matter, and a space equals an underscore.
    pub(super) fn find(&self, name: &str) -> Result<usize, Failure> {
        let wanted = self
            .renamed
            .get(&normalize(name))
            .map_or(name, String::as_str);
        let mut positions = Vec::new();
        for (position, header) in self.headers.iter().enumerate() {
            if normalize(header) == normalize(wanted) {
                positions.push(position);
            }
        }
        let (problem, advice) = match positions[..] {
            [position] => return Ok(position),
            [] if self.headers.len() == 1 => ("no column", "The first line must hold the headers, in UTF-8. If they have another separator, pass --delimiter".to_owned()),
            [] if name == "amount_refunded" => ("no column", "If another column has each charge's refunded amount, pass --column amount_refunded=HEADER. A report with a separate row for each refund can't be used, because a refunded order would be stored as paid".to_owned()),
            [] if REQUIRED_COLUMNS.contains(&name) => ("no column", format!("The first line must hold the headers, in UTF-8. If the column has another header, pass --column {name}=HEADER")),
            [] => ("no column", "Correct its name in --result".to_owned()),
            _ => ("several columns", "Rename or delete the others".to_owned()),
        };
        Err(Failure::new(format!(
            "the export has {problem} {wanted:?}. Its headers are {:?}. {advice}",
            self.headers
        )))
    }
}

impl Row {
    pub(super) fn cell(&self, column: usize) -> &[u8] {
        self.cells.get(column).unwrap_or_default()
    }

    /// Returns `None` for a payment that has no charge yet.
    pub(super) fn id(&self) -> Option<String> {
        let id = self.cell(self.id);
        (!id.is_empty()).then(|| String::from_utf8_lossy(id).into_owned())
    }

    pub(super) fn amount_in(&self, unit: Unit) -> Option<u64> {
        amount::parse(self.cell(self.amount), unit)
    }

    pub(super) fn has_decimals(&self) -> bool {
        amount::has_decimals(self.cell(self.amount))
    }

    pub(super) fn status(&self) -> String {
        String::from_utf8_lossy(self.cell(self.status)).into_owned()
    }

    pub(super) fn is_paid_and_unrefunded(&self) -> bool {
        self.is_paid && self.is_unrefunded
    }

    /// Returns each sequence of 32 hexadecimal digits in any cell, as a number.
    pub(super) fn possible_keys(&self) -> impl Iterator<Item = u128> {
        let sequences = self
            .cells
            .iter()
            .flat_map(|cell| cell.split(|byte| !byte.is_ascii_hexdigit()));
        sequences
            .flat_map(|digits| digits.windows(KEY_DIGITS))
            .filter_map(key_prefix)
    }
}

/// Returns the first 32 digits of a downstream key as a number.
pub(super) fn key_prefix(key: &[u8]) -> Option<u128> {
    u128::from_str_radix(str::from_utf8(key.get(..KEY_DIGITS)?).ok()?, 16).ok()
}

pub(super) fn normalize(header: &str) -> String {
    header.trim().to_lowercase().replace(' ', "_")
}

/// Returns enough of a row to find it. The number of its line would be wrong in a file with CRLF, or with
/// a line break in a cell.
fn first_cells(cells: &ByteRecord) -> Vec<String> {
    let start = |cell| String::from_utf8_lossy(cell).chars().take(40).collect();
    cells.iter().take(3).map(start).collect()
}
