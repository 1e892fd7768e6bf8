//! Notices from clouds that a machine will soon be reclaimed. They appear in each machine's instance metadata.
//!
//! EC2 gives two minutes' notice, Google Cloud and Azure 30 s, all on a best-effort basis. Source: each cloud's
//! documentation on spot instances. Kubernetes sends SIGTERM instead.

use super::shutdown::Shutdown;
use reqwest::{Client, RequestBuilder, StatusCode};
use serde::Deserialize;
use std::time::Duration;

/// EC2 recommends checking every 5 s.
const POLL: Duration = Duration::from_secs(5);
/// The metadata server answers within milliseconds.
const LIMIT: Duration = Duration::from_secs(2);
/// Azure enables events when they are first requested, which can take two minutes.
const AZURE_EVENTS_LIMIT: Duration = Duration::from_secs(150);

/// A cloud whose notices a worker can read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Cloud {
    Ec2,
    Gcp,
    Azure,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AzureEvents {
    events: Vec<AzureEvent>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AzureEvent {
    event_type: String,
    /// Names of the affected machines.
    #[serde(default)]
    resources: Vec<String>,
}

impl AzureEvent {
    fn takes_away(&self, machine: &str) -> bool {
        self.event_type == "Preempt" && self.resources.iter().any(|name| name == machine)
    }
}

impl Cloud {
    fn server(self) -> &'static str {
        match self {
            Cloud::Ec2 | Cloud::Azure => "http://169.254.169.254",
            Cloud::Gcp => "http://metadata.google.internal",
        }
    }

    /// Whether the server says that this machine will be reclaimed.
    async fn announces_end(self, client: &Client, server: &str) -> anyhow::Result<bool> {
        let get = |path: &str| client.get(format!("{server}{path}"));
        match self {
            Cloud::Ec2 => {
                let token = client
                    .put(format!("{server}/latest/api/token"))
                    .header("X-aws-ec2-metadata-token-ttl-seconds", "60");
                let token = read(token).await?;
                let action = get("/latest/meta-data/spot/instance-action");
                match read(action.header("X-aws-ec2-metadata-token", token)).await {
                    Ok(_) => Ok(true),
                    Err(error) if error.status() == Some(StatusCode::NOT_FOUND) => Ok(false),
                    Err(error) => Err(error.into()),
                }
            }
            Cloud::Gcp => {
                let preempted = get("/computeMetadata/v1/instance/preempted");
                let text = read(preempted.header("Metadata-Flavor", "Google")).await?;
                Ok(text.trim() == "TRUE")
            }
            Cloud::Azure => {
                let name = get("/metadata/instance/compute/name?api-version=2021-02-01&format=text");
                let name = read(name.header("Metadata", "true")).await?;
                let events = get("/metadata/scheduledevents?api-version=2020-07-01");
                let events = events.header("Metadata", "true").timeout(AZURE_EVENTS_LIMIT);
                let text = read(events).await?;
                // The list also includes events for other machines in the same scale set.
                let events: AzureEvents = serde_json::from_str(&text)?;
                Ok(events.events.iter().any(|event| event.takes_away(name.trim())))
            }
        }
    }
}

async fn read(request: RequestBuilder) -> reqwest::Result<String> {
    request.send().await?.error_for_status()?.text().await
}

fn client() -> reqwest::Result<Client> {
    // reqwest needs a default crypto provider even for plain HTTP. Installing one fails only if there is one already.
    let _ = rustls::crypto::ring::default_provider().install_default();
    // The address exists only on this machine, so a proxy cannot reach it.
    Client::builder().no_proxy().timeout(LIMIT).build()
}

/// Requests a shutdown as soon as the cloud announces that it will reclaim the machine.
pub(super) async fn watch(cloud: Cloud, shutdown: Shutdown) -> reqwest::Result<()> {
    let client = client()?;
    let mut is_silent = false;
    loop {
        match cloud.announces_end(&client, cloud.server()).await {
            Ok(true) => {
                shutdown.ask("the cloud is reclaiming this machine");
                return Ok(());
            }
            Ok(false) => is_silent = false,
            Err(error) if !is_silent => {
                tracing::warn!(
                    "cannot read notices from {cloud:?}: {error}; is this machine running there, with access to its metadata?"
                );
                is_silent = true;
            }
            Err(_) => {}
        }
        tokio::time::sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// Serves each answer once, in order. Returns the address.
    async fn server(answers: &'static [&'static str]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            for answer in answers {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = [0; 4096];
                let _ = stream.read(&mut request).await.unwrap();
                let (status, text) = answer.split_once('|').unwrap();
                let length = text.len();
                let head =
                    format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n");
                stream.write_all((head + text).as_bytes()).await.unwrap();
            }
        });
        format!("http://{address}")
    }

    #[tokio::test]
    async fn each_cloud_announces_the_end_in_its_own_way() {
        let client = client().unwrap();
        let cases: [(Cloud, &[&str], bool); 7] = [
            (Cloud::Ec2, &["200 OK|token", "404 Not Found|"], false),
            (
                Cloud::Ec2,
                &["200 OK|token", "200 OK|{\"action\": \"terminate\"}"],
                true,
            ),
            (Cloud::Gcp, &["200 OK|FALSE"], false),
            (Cloud::Gcp, &["200 OK|TRUE"], true),
            (
                Cloud::Azure,
                &[
                    "200 OK|vm_1",
                    "200 OK|{\"Events\": [{\"EventType\": \"Reboot\", \"Resources\": [\"vm_1\"]}]}",
                ],
                false,
            ),
            (
                Cloud::Azure,
                &[
                    "200 OK|vm_1",
                    "200 OK|{\"Events\": [{\"EventType\": \"Preempt\", \"Resources\": [\"vm_2\"]}]}",
                ],
                false,
            ),
            (
                Cloud::Azure,
                &[
                    "200 OK|vm_1",
                    "200 OK|{\"Events\": [{\"EventType\": \"Preempt\", \"Resources\": [\"vm_1\"]}]}",
                ],
                true,
            ),
        ];
        for (cloud, answers, ends) in cases {
            let server = server(answers).await;
            let announced = cloud.announces_end(&client, &server).await.unwrap();
            assert_eq!(announced, ends, "{cloud:?} {answers:?}");
        }
        let refusals: [(Cloud, &[&str]); 4] = [
            (Cloud::Ec2, &["403 Forbidden|"]),
            (Cloud::Ec2, &["200 OK|token", "401 Unauthorized|"]),
            (Cloud::Gcp, &["403 Forbidden|"]),
            (Cloud::Azure, &["200 OK|vm_1", "410 Gone|"]),
        ];
        for (cloud, answers) in refusals {
            let server = server(answers).await;
            let announced = cloud.announces_end(&client, &server).await;
            assert!(announced.is_err(), "{cloud:?} {answers:?}");
        }
    }
}
