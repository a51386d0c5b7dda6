//! `cargo run -- http`.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

/// Ends the program with the test.
struct Served(Child);

impl Drop for Served {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).expect("it ends");
    }
}

/// Sends what `curl` would for this command.
fn curl(command: &str) -> String {
    let quoted: Vec<&str> = command.split('\'').collect();
    let [before, key, _, client, _, body, _] = quoted[..] else {
        panic!("{command}");
    };
    let url = before
        .split_whitespace()
        .find_map(|word| word.strip_prefix("http://"));
    let (address, path) = url.and_then(|url| url.split_once('/')).expect("a URL");
    let request = format!(
        "POST /{path} HTTP/1.1\r\nhost: {address}\r\n{key}\r\n{client}\r\ncontent-length: {}\r\n\
         connection: close\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(address).expect("a connection");
    stream.write_all(request.as_bytes()).expect("a request");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    answer
}

#[test]
fn the_printed_requests_do_what_is_said() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_demo"));
    let served = command.arg("http").env_remove("AWS_ENDPOINT_URL_DYNAMODB");
    let mut served = Served(
        served
            .stdout(Stdio::piped())
            .spawn()
            .expect("the demo starts"),
    );
    let output = BufReader::new(served.0.stdout.take().expect("its output"));
    let lines = output.lines().map(|line| line.expect("text"));
    let text: Vec<String> = lines
        .take_while(|line| !line.starts_with("Press"))
        .collect();
    let text = text.join("\n").replace("\\\n", "");
    let commands: Vec<&str> = text.lines().filter(|line| line.contains("curl")).collect();
    assert_eq!(commands.len(), 3, "{text}");
    for (command, status, is_replayed) in [
        (commands[0], "201 Created", false),
        (commands[1], "201 Created", true),
        (commands[2], "422 Unprocessable Entity", false),
    ] {
        let answer = curl(command);
        assert!(
            answer.starts_with(&format!("HTTP/1.1 {status}")),
            "{answer}"
        );
        assert_eq!(answer.contains("idempotent-replayed: true"), is_replayed);
        assert!(text.contains(status), "{text}");
    }
}
