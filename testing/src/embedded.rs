//! A DynamoDB within this process, on a port of the loopback interface.

use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use dynoxide::Database;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::TestError;

/// Closing waits this long for requests that are still being answered.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The runtime for all embedded servers of the process. A server cannot use the runtime of its
/// test, which may end before the server does.
static SERVERS: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    tokio::runtime::Builder::new_multi_thread()
        .thread_name("embedded-dynamodb")
        .enable_all()
        .build()
});

/// A running embedded DynamoDB. It stops when the value is dropped.
#[derive(Debug)]
pub struct Server {
    port: u16,
    /// Dropping it stops the server.
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), String>>,
}

impl Server {
    /// Serves an empty database in memory.
    ///
    /// # Errors
    ///
    /// If no loopback port is free.
    pub fn in_memory() -> Result<Self, TestError> {
        Self::start(Database::memory().map_err(|error| error.to_string())?)
    }

    /// Serves the database in this file, which is created if it does not exist.
    ///
    /// # Errors
    ///
    /// If the file can't be opened as a database, or if no loopback port is free.
    pub fn in_file(file: &Path) -> Result<Self, TestError> {
        // Use an absolute path, because SQLite gives a special meaning to some relative names, such
        // as `:memory:`.
        let file = std::path::absolute(file)?;
        let name = file.to_str().ok_or("its name is not UTF-8")?;
        Self::start(Database::new(name).map_err(|error| error.to_string())?)
    }

    fn start(database: Database) -> Result<Self, TestError> {
        let runtime = SERVERS.as_ref().map_err(ToString::to_string)?;
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let (stop, stopped) = oneshot::channel::<()>();
        let task = runtime.spawn(async move {
            let listener = TcpListener::from_std(listener).map_err(|error| error.to_string())?;
            let stopped = async {
                let _ = stopped.await;
            };
            dynoxide::server::serve_with_shutdown(listener, database, stopped).await
        });
        Ok(Self { port, stop, task })
    }

    /// Returns its port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns its address.
    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Lets the server finish its responses, so that a database file is complete.
    pub async fn close(self) {
        drop(self.stop);
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.task).await;
    }
}
