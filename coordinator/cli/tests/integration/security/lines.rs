//! Real TLS over loopback sockets: which calls reach a service, and which errors the others get.

use super::support::{
    Answer, CredsDir, assert_says, certs, deliver, load, members, overview, register, serve,
};
use imgcalc_proto::security::{Credentials, endpoint, explain, may_listen, server_tls};
use imgcalc_proto::v1::MembersRequest;
use imgcalc_proto::v1::peers_client::PeersClient;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, Issuer, KeyPair, SanType, date_time_ymd};
use std::path::Path;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Identity};

/// The answer to a call that the guard lets through but no service here implements.
const PASSED: &str = "Unimplemented";

#[tokio::test]
async fn each_role_reaches_its_own_methods_only() {
    let creds = CredsDir::new();
    let address = serve(Some(&creds.load("peer"))).await;
    let (peer, worker, client) = (creds.load("peer"), creds.load("worker"), creds.load("client"));

    assert!(deliver(&address, Some(&peer)).await.is_ok());
    assert!(members(&address, Some(&client)).await.is_ok());
    assert_says(overview(&address, Some(&client)).await, &[PASSED]);
    assert_says(register(&address, Some(&worker)).await, &[PASSED]);

    let denied =
        |role: &'static str, needed: &'static str| ["PermissionDenied", role, needed, "--credentials"];
    assert_says(
        deliver(&address, Some(&client)).await,
        &denied("that of a client", "for a peer"),
    );
    assert_says(
        deliver(&address, Some(&worker)).await,
        &denied("that of a worker", "for a peer"),
    );
    // A joining peer asks for the members of the group.
    assert!(members(&address, Some(&peer)).await.is_ok());
    assert_says(
        members(&address, Some(&worker)).await,
        &denied("that of a worker", "for a client"),
    );
    assert_says(
        overview(&address, Some(&peer)).await,
        &denied("that of a peer", "for a client"),
    );
    assert_says(
        overview(&address, Some(&worker)).await,
        &denied("that of a worker", "for a client"),
    );
    assert_says(
        register(&address, Some(&client)).await,
        &denied("that of a client", "for a worker"),
    );
    assert_says(
        register(&address, Some(&peer)).await,
        &denied("that of a peer", "for a worker"),
    );
}

#[tokio::test]
async fn a_wrong_or_missing_token_is_refused_and_not_shown_in_the_error() {
    let creds = CredsDir::new();
    let address = serve(Some(&creds.load("peer"))).await;
    let file = creds.path("client/token");
    let right = std::fs::read_to_string(&file).expect("a token");

    // The worker's token is valid, but not for a client.
    let wrong = std::fs::read_to_string(creds.path("worker/token")).expect("a token");
    let almost = format!(
        "{}{}",
        &right.trim()[..63],
        if right.trim().ends_with('0') { 1 } else { 0 }
    );
    for token in [
        wrong.trim(),
        &almost,
        &right.trim().to_uppercase(),
        &format!("{}0", right.trim()),
    ] {
        std::fs::write(&file, token).expect("written");
        let answer = members(&address, Some(&creds.load("client"))).await;
        let error = answer.clone().expect_err("not its token");
        assert!(!error.contains(token), "{error}");
        assert_says(answer, &["Unauthenticated", "file `token`", "client.token"]);
    }
    std::fs::remove_file(&file).expect("removed");
    let answer = members(&address, Some(&creds.load("client"))).await;
    assert_says(answer, &["Unauthenticated", "no token", "file `token`"]);
}

#[tokio::test]
async fn an_old_token_and_its_successor_are_accepted_together() {
    let creds = CredsDir::new();
    let old = creds.load("client");
    let text = std::fs::read_to_string(creds.path("ca/client.token")).expect("a token");
    std::fs::write(
        creds.path("ca/client.token"),
        format!("{text}{}\n", "successor".repeat(5)),
    )
    .expect("written");
    for arguments in [["--role", "peer"], ["--role", "client"]] {
        assert!(
            certs(&[&["add", creds.dir()][..], &arguments].concat())
                .status
                .success()
        );
    }
    let address = serve(Some(&creds.load("peer-2"))).await;
    assert!(members(&address, Some(&old)).await.is_ok());
    assert!(members(&address, Some(&creds.load("client-2"))).await.is_ok());
    let before = serve(Some(&creds.load("peer"))).await;
    assert_says(
        members(&before, Some(&creds.load("client-2"))).await,
        &["Unauthenticated"],
    );
}

#[tokio::test]
async fn credentials_of_another_ca_are_refused_by_both_sides() {
    let (ours, theirs) = (CredsDir::new(), CredsDir::new());
    let address = serve(Some(&ours.load("peer"))).await;
    let answer = members(&address, Some(&theirs.load("client"))).await;
    assert_says(answer, &["not signed by", "client/ca.pem", "coordinator's CA"]);

    // A client that trusts our CA, but presents a certificate from the other CA.
    let (certificate, key) = (pem(&theirs, "client/cert.pem"), pem(&theirs, "client/key.pem"));
    let answer = call_presenting(&ours, &address, Some((certificate, key))).await;
    assert_says(answer, &["does not accept", "cert.pem", "imgcalc certs add"]);
}

#[tokio::test]
async fn a_caller_without_a_certificate_is_refused() {
    let creds = CredsDir::new();
    let address = serve(Some(&creds.load("peer"))).await;
    let answer = call_presenting(&creds, &address, None).await;
    assert_says(answer, &["does not accept", "cert.pem", "imgcalc certs add"]);
}

#[tokio::test]
async fn an_expired_certificate_is_refused_by_its_owner_and_by_the_coordinator() {
    let creds = CredsDir::new();
    let address = serve(Some(&creds.load("peer"))).await;
    expire(&creds, "client", "imgcalc://role/client");
    let error = Credentials::load(Some(&creds.path("client"))).expect_err("the certificate has expired");
    assert_says(
        Err(error.to_string()),
        &["client/cert.pem", "not valid today", "imgcalc certs add"],
    );
    // A client that does not check its own certificate.
    let identity = (pem(&creds, "client/cert.pem"), pem(&creds, "client/key.pem"));
    let answer = call_presenting(&creds, &address, Some(identity)).await;
    assert_says(answer, &["does not accept", "out of date", "imgcalc certs add"]);
}

#[tokio::test]
async fn a_worker_cannot_pass_for_a_coordinator() {
    let creds = CredsDir::new();
    let error = server_tls(&creds.load("worker")).expect_err("a worker cannot be a server");
    assert_says(
        Err(error.to_string()),
        &["credentials of a worker", "--role peer"],
    );

    // A server that uses the worker's certificate anyway.
    let tls = tonic::transport::ServerTlsConfig::new().identity(Identity::from_pem(
        pem(&creds, "worker/cert.pem"),
        pem(&creds, "worker/key.pem"),
    ));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    let _ = server_tls(&creds.load("peer")).expect("selects the cryptographic library");
    let mut server = tonic::transport::Server::builder()
        .tls_config(tls)
        .expect("a pair");
    let router = server.add_routes(tonic::service::Routes::default());
    tokio::spawn(router.serve_with_incoming(tokio_stream::wrappers::TcpListenerStream::new(listener)));
    let answer = members(&address, Some(&creds.load("client"))).await;
    let error = answer.expect_err("not a coordinator");
    assert!(
        error.contains("not valid for that host") || error.contains("not a coordinator's"),
        "{error}"
    );
}

#[tokio::test]
async fn a_coordinator_under_another_name_is_refused() {
    let creds = CredsDir::new();
    let added = certs(&[
        "add",
        creds.dir(),
        "--role",
        "peer",
        "--name",
        "far",
        "--hosts",
        "far.example,10.0.0.7",
    ]);
    assert!(added.status.success(), "{added:?}");
    let address = serve(Some(&creds.load("far"))).await;
    let answer = members(&address, Some(&creds.load("client"))).await;
    assert_says(
        answer,
        &["not valid for that host", "imgcalc certs add --role peer --hosts"],
    );
}

#[tokio::test]
async fn if_only_one_side_uses_tls_the_error_names_the_option() {
    let creds = CredsDir::new();
    let guarded = serve(Some(&creds.load("peer"))).await;
    assert_says(
        members(&guarded, None).await,
        &["closed the connection", "--credentials DIR"],
    );

    let plain = serve(None).await;
    assert!(members(&plain, None).await.is_ok());
    let answer = members(&plain, Some(&creds.load("client"))).await;
    assert_says(answer, &["does not speak TLS", "leave out --credentials"]);
}

#[tokio::test]
async fn an_unreachable_coordinator_is_not_blamed_on_certificates() {
    let creds = CredsDir::new();
    // Never listens. Reserves the port, so that no other test uses it.
    let port = tokio::net::TcpSocket::new_v4().expect("a socket");
    port.bind("127.0.0.1:0".parse().expect("an address"))
        .expect("a free port");
    let address = port.local_addr().expect("it is bound").to_string();
    assert_says(members(&address, None).await, &["unexplained"]);
    assert_says(
        members(&address, Some(&creds.load("client"))).await,
        &["unexplained"],
    );
}

#[test]
fn without_credentials_only_loopback_addresses_are_allowed() {
    let creds = CredsDir::new();
    let client = creds.load("client");
    for address in ["127.0.0.1:7000", "localhost:7000", "[::1]:7000", "127.8.8.8:1"] {
        assert!(endpoint(address, None).is_ok(), "{address}");
        assert!(endpoint(address, Some(&client)).is_ok(), "{address}");
    }
    for address in [
        "10.0.0.7:7000",
        "far.example:7000",
        "[2001:db8::1]:7000",
        "0.0.0.0:7000",
        "localhost.example:1",
    ] {
        let error = endpoint(address, None).expect_err(address);
        assert_says(
            Err(error.to_string()),
            &[address, "--credentials DIR", "imgcalc certs new"],
        );
        assert!(endpoint(address, Some(&client)).is_ok(), "{address}");
    }
    for address in [
        "",
        "nonsense",
        ":7000",
        "[::1:7000",
        "host:99999",
        "ho st:1",
        "user@127.0.0.1",
    ] {
        let error = endpoint(address, Some(&client)).expect_err(address);
        assert_says(Err(error.to_string()), &["host:port"]);
    }
    let everywhere = "0.0.0.0:7000".parse().expect("an address");
    let here = "127.0.0.1:7000".parse().expect("an address");
    assert!(may_listen(everywhere, Some(&client)).is_ok() && may_listen(here, None).is_ok());
    let error = may_listen(everywhere, None).expect_err("any machine could connect");
    assert_says(Err(error.to_string()), &["0.0.0.0:7000", "--credentials"]);
}

fn pem(creds: &CredsDir, file: &str) -> String {
    std::fs::read_to_string(creds.path(file)).expect("`imgcalc certs` created it")
}

/// Calls as a client that trusts our CA and presents the given certificate, or none.
async fn call_presenting(creds: &CredsDir, address: &str, identity: Option<(String, String)>) -> Answer {
    let mut tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(pem(creds, "client/ca.pem")));
    if let Some((certificate, key)) = identity {
        tls = tls.identity(Identity::from_pem(certificate, key));
    }
    let endpoint = Channel::from_shared(format!("https://{address}")).expect("an address");
    // Error explanations refer to paths in this folder.
    let folder = load(&creds.path("worker"));
    let explained = |error: &(dyn std::error::Error + 'static)| {
        explain(error, address, Some(&folder)).unwrap_or(format!("unexplained: {error:?}"))
    };
    let channel = endpoint.tls_config(tls).expect("a pair").connect().await;
    let channel = channel.map_err(|error| explained(&error))?;
    let reply = PeersClient::new(channel).members(MembersRequest {}).await;
    reply
        .map(|_| "passed".into())
        .map_err(|status| explained(&status))
}

/// Replaces the certificate in a folder with an expired one from the same CA.
fn expire(creds: &CredsDir, folder: &str, uri: &str) {
    let ca_key = KeyPair::from_pem(&pem(creds, "ca/key.pem")).expect("a key");
    let mut ca = CertificateParams::default();
    ca.distinguished_name = Default::default();
    ca.distinguished_name
        .push(DnType::CommonName, subject(&creds.path("ca/ca.pem")));
    let mut params = CertificateParams::default();
    params.subject_alt_names = vec![SanType::URI(uri.try_into().expect("plain"))];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params.not_before = date_time_ymd(2020, 1, 1);
    params.not_after = date_time_ymd(2021, 1, 1);
    let key = KeyPair::generate().expect("a key");
    let certificate = params.signed_by(&key, &Issuer::new(ca, ca_key)).expect("signed");
    std::fs::write(creds.path(folder).join("cert.pem"), certificate.pem()).expect("written");
    std::fs::write(creds.path(folder).join("key.pem"), key.serialize_pem()).expect("written");
}

/// The common name of a certificate, as OpenSSL reads it.
fn subject(certificate: &Path) -> String {
    let output = std::process::Command::new("openssl")
        .args(["x509", "-noout", "-subject", "-nameopt", "multiline", "-in"])
        .arg(certificate)
        .output()
        .expect("openssl is installed");
    let text = String::from_utf8(output.stdout).expect("text");
    let line = text
        .lines()
        .find(|line| line.contains("commonName"))
        .expect("a name");
    line.split_once('=').expect("a value").1.trim().to_string()
}
