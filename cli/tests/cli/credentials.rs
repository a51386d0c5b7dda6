//! The ways in which an operator signs in.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::support::{Endpoint, told};

const SESSION: &str = "arn:aws:iam::123456789012:user/test";
/// `aws login` names the file of a session after the SHA-256 of that session.
const SESSION_FILE: &str = "e966c749d7184c033661a9be5f6ffb76c392810e2c19e60c327801d171bd98b8.json";

#[test]
fn the_command_uses_the_session_of_aws_login() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("login");
    let token = json!({
        "accessToken": {
            "accessKeyId": "test", "secretAccessKey": "test", "sessionToken": "test",
            "accountId": "123456789012", "expiresAt": "2999-01-01T00:00:00Z",
        },
        "tokenType": "aws_sigv4", "refreshToken": "unused", "clientId": "unused", "dpopKey": "unused",
    });
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join(SESSION_FILE), token.to_string()).unwrap();
    fs::write(
        folder.join("config"),
        format!("[default]\nlogin_session = {SESSION}\n"),
    )
    .unwrap();

    let endpoint = Endpoint::new(|_, _| (200, json!({"Items": [], "Count": 0}).to_string()));
    let mut command = endpoint.command(&["list", "--table", "records"]);
    command
        .env_remove("AWS_ACCESS_KEY_ID")
        .env_remove("AWS_SECRET_ACCESS_KEY")
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("AWS_CONFIG_FILE", folder.join("config"))
        .env("AWS_SHARED_CREDENTIALS_FILE", folder.join("none"))
        .env("AWS_LOGIN_CACHE_DIRECTORY", &folder);
    told(command).expect(0, &["0 of 0 records"]);
}
