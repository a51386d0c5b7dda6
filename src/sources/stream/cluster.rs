//! Chooses the name of the Kafka cluster that goes into the default key of its stream records. If
//! that name changes, completed stream records get new keys and can run again, so a service that
//! needs default keys rejects a name that can change.

use super::members::Members;
use super::reader::KeyRisk;
use crate::error::{Error, ErrorKind};

/// The name of the Kafka cluster that an event comes from, and whether that name can change.
pub(super) enum Cluster {
    /// A name that does not change: the cluster's ARN, or the user's `original_servers`.
    Stable(String),
    /// The cluster's ARN, although `original_servers` is set. Earlier keys may contain those
    /// servers instead.
    Renamed(String),
    /// The bootstrap servers that the event source mapping currently lists.
    Listed(String),
}

impl Cluster {
    /// Returns the cluster's name: its ARN, or else `original_servers`, or else the event's
    /// bootstrap servers. Returns `None` if all are missing, and fails if `original_servers` is
    /// needed but malformed.
    pub(super) fn identify(
        event: &Members<'_>,
        original_servers: Option<&str>,
    ) -> Result<Option<Self>, Error> {
        let text = |name| {
            let text = event.text(name).ok().flatten();
            text.filter(|text| !text.trim().is_empty())
        };
        if let Some(arn) = text("eventSourceArn") {
            return Ok(Some(match original_servers {
                Some(_) => Self::Renamed(arn),
                None => Self::Stable(arn),
            }));
        }
        match original_servers {
            None => Ok(text("bootstrapServers").map(|servers| Self::Listed(sorted(&servers)))),
            Some(servers) if servers.split(',').all(is_server) => {
                Ok(Some(Self::Stable(sorted(servers))))
            }
            Some(servers) => Err(Error::new(
                ErrorKind::Configuration,
                format!(
                    "`original_servers({servers:?})` is not a comma-separated list of `host:port`. \
                     Pass the bootstrap servers of the function's first event source mapping. \
                     More: docs/streams.md#self-managed-clusters"
                ),
            )),
        }
    }

    pub(super) fn name(&self) -> &str {
        let (Self::Stable(name) | Self::Renamed(name) | Self::Listed(name)) = self;
        name
    }

    /// Returns what to tell the user about a name that can change, or may have changed.
    pub(super) fn risk(self) -> Option<KeyRisk> {
        match self {
            Self::Stable(_) => None,
            Self::Renamed(_) => Some(KeyRisk::Warning(
                "`original_servers` has no effect on an event source mapping for Amazon MSK, whose \
                 keys contain the cluster's ARN. If a self-managed mapping has read this cluster \
                 before, start the new mapping after the records that it has completed, or they \
                 run again. More: docs/streams.md#self-managed-clusters",
            )),
            Self::Listed(servers) => Some(KeyRisk::Rejection(format!(
                "the keys of a self-managed Kafka cluster contain its bootstrap servers, and a new \
                 broker would make completed records run again, so nothing was run. Set \
                 `.original_servers({servers:?})`, and never change it. If the function has already \
                 processed records with another list, pass the list with which their keys were \
                 made. More: docs/streams.md#self-managed-clusters"
            ))),
        }
    }
}

fn sorted(servers: &str) -> String {
    let mut servers: Vec<&str> = servers.split(',').map(str::trim).collect();
    servers.sort_unstable();
    servers.join(",")
}

fn is_server(server: &str) -> bool {
    let parts = server.trim().split_once(':');
    parts.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}
