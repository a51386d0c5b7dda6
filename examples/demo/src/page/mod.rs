//! `cargo run -- page`: records a payment under each fault, and writes the page that shows the runs.
//!
//! - `designs`: the functions; `script`: their scenes and faults.
//! - `record`: one run; `event`: its facts; `words`: the sentences about them.
//! - `page.html`, `page.css`, `page.js`: the drawing. `tests/page/run.sh` checks it in a browser.

mod designs;
mod event;
mod record;
mod script;
mod words;

use std::io::{Write as _, stdout};
use std::path::Path;

use anyhow::Context as _;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::Serialize;

use self::designs::Design;
use self::event::{Event, Role, requests};
use self::script::{Break, Place, SCENES, Scene};

#[derive(Serialize)]
struct Recorded {
    #[serde(flatten)]
    scene: &'static Scene,
    faults: Vec<Break>,
    /// The takeaway from each fault.
    lessons: Vec<&'static str>,
    columns: Vec<Column>,
}

/// The runs of one design, in the order of its scene's faults.
#[derive(Serialize)]
struct Column {
    title: &'static str,
    library: bool,
    /// Its charge has an idempotency key.
    keyed: bool,
    plan: Vec<Arrow>,
    runs: Vec<Run>,
}

/// A request of the run without faults. It has no role where only another design sends one.
#[derive(Serialize)]
struct Arrow {
    role: Option<Role>,
    places: Vec<&'static str>,
}

#[derive(Serialize)]
struct Run {
    why: &'static str,
    verdict: &'static str,
    balance: u64,
    calls: u64,
    events: Vec<Event>,
}

/// Writes the page into this file, or into that of the repository.
pub(crate) async fn write(file: Option<&Path>) -> anyhow::Result<()> {
    let own = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/index.html");
    let file = file.unwrap_or(&own);
    let mut scenes = Vec::new();
    for scene in &SCENES {
        // Each design has one thread, so its tasks always run in the same order.
        let threads = scene.designs.map(|design| {
            tokio::task::spawn_blocking(move || {
                let mut runtime = tokio::runtime::Builder::new_current_thread();
                runtime
                    .enable_all()
                    .build()?
                    .block_on(column(scene, design))
            })
        });
        let mut columns = Vec::new();
        for thread in threads {
            columns.push(thread.await??);
        }
        let faults = scene.faults();
        let lessons = (0..faults.len())
            .map(|fault| {
                words::lesson([0, 1, 2].map(|at: usize| columns[at].runs[fault].events.as_slice()))
            })
            .collect();
        scenes.push(Recorded {
            scene,
            faults,
            lessons,
            columns,
        });
    }
    // A line per run keeps a diff readable.
    let runs = serde_json::to_string(&scenes)?.replace("{\"why\"", "\n{\"why\"");
    let page = include_str!("page.html")
        .replace("/* page.css */", include_str!("page.css"))
        .replace("/* page.js */", include_str!("page.js"))
        .replace("/* runs */", &runs);
    std::fs::write(file, page)
        .with_context(|| format!("can't write the page {}", file.display()))?;
    Ok(writeln!(
        stdout(),
        "Open this file in a browser: {}",
        file.display()
    )?)
}

async fn column(scene: &Scene, design: Design) -> anyhow::Result<Column> {
    let calm = record::play(design, record::Trouble::None).await?;
    let places: Vec<(&Place, _)> = scene.places.iter().zip(design.requests()).collect();
    let plan = places
        .chunk_by(|place, next| place.1 == next.1)
        .map(|same| Arrow {
            role: same[0]
                .1
                .and_then(|number| Some(requests(&calm).nth(number)?.role)),
            places: same.iter().map(|(place, _)| place.id).collect(),
        });
    let mut runs = Vec::new();
    for fault in scene.faults() {
        let context = || format!("can't record {:?}: {}", design.title(), fault.question);
        let events = record::play(design, scene.trouble(&fault, design))
            .await
            .with_context(context)?;
        let last = requests(&events).last().with_context(context)?;
        runs.push(Run {
            why: words::why(&events),
            verdict: words::verdict(last.balance),
            balance: last.balance,
            calls: last.calls,
            events,
        });
    }
    Ok(Column {
        title: design.title(),
        library: design.is_library(),
        keyed: matches!(design, Design::CallWithKey | Design::Step),
        plan: plan.collect(),
        runs,
    })
}

/// Writes the manual's picture of the page, as an SVG.
pub(crate) fn write_picture(file: &Path) -> anyhow::Result<()> {
    let png = BASE64_STANDARD.encode(include_bytes!("../../../../docs/images/page.png"));
    let svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 3 2"><title>A crash between two writes</title><image width="3" height="2" href="data:image/png;base64,{png}"/></svg>"#
    );
    std::fs::write(file, svg).with_context(|| format!("can't write the picture {}", file.display()))
}
