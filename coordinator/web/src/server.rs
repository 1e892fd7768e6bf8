//! A page with builds and workers, and the same facts as JSON, for browsers and programs on this machine.
//!
//! It is a client of the coordinators like every other command: it follows the leader and decides nothing. Browsers cannot
//! speak gRPC, and this way coordinators need no extra port for them.
//!
//! - [`page`]: the files of the page, from `coordinator/web/page`.
//! - [`builds`]: reads builds; [`brief`], [`ranked`], [`tasks`] and [`work`] provide what only the page needs.
//! - [`charts`]: the report's charts, for the page.
//! - [`trainings`]: lists the finished trainings of a build, for the Python package.
//! - [`changes`]: starts and changes builds; [`spec`]: checks specs.
//! - [`gateway`]: shared access to the coordinators and to cached builds, which [`latest`] keeps up to date.
//! - [`access`]: who may call what; [`reply`]: errors, compression and security headers.

mod access;
mod brief;
mod builds;
mod changes;
mod charts;
mod gateway;
mod latest;
mod page;
mod ranked;
mod reply;
mod spec;
mod tasks;
mod trainings;
mod work;

use access::Access;
use axum::extract::DefaultBodyLimit;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::get;
use axum::{Json, Router};
use gateway::Gateway;
use imgcalc_client::target::Target;
use imgcalc_proto::security::Token;
use serde::Serialize;
use std::io;
use std::sync::Arc;
use tokio::net::TcpListener;

/// Returns the server's work, which never ends. Callers need `token`; with `read_only`, they can change nothing.
pub fn serve(
    listener: TcpListener,
    target: Target,
    token: &Token,
    read_only: bool,
) -> io::Result<impl Future<Output = io::Result<()>> + use<>> {
    let access = Access::new(token, listener.local_addr()?.port(), read_only);
    let router = router(Arc::new(Gateway::new(target)), Arc::new(access));
    Ok(axum::serve(listener, router).into_future())
}

#[derive(Clone, Serialize)]
struct Allowed {
    read_only: bool,
}

/// Everything under `api` needs the token. URLs are relative, so a proxy can mount the whole site under any path.
fn router(gateway: Arc<Gateway>, access: Arc<Access>) -> Router {
    let may_change = from_fn_with_state(access.clone(), access::may_change);
    let changes = changes::router(gateway.clone()).layer(may_change);
    let calls = builds::router()
        .merge(charts::router())
        .merge(spec::router(access.read_only))
        .merge(changes);
    let allowed = Json(Allowed {
        read_only: access.read_only,
    });
    let calls = calls.route("/access", get(move || std::future::ready(allowed)));
    let calls = calls
        .with_state(gateway)
        .layer(from_fn_with_state(access.clone(), access::is_known));
    Router::new()
        .nest("/api", calls.merge(access::router(access)))
        .fallback(page::file)
        .layer(DefaultBodyLimit::max(reply::REQUEST_BYTES_MAX))
        .layer(from_fn(reply::finish))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;
    use axum::http::{Request, StatusCode, header};
    use axum::response::Response;
    use std::path::Path;
    use tower::ServiceExt;

    /// The status of the response to a request, with an empty data directory.
    async fn status(read_only: bool, request: Request<Body>) -> StatusCode {
        let folder = tempfile::tempdir().unwrap();
        let target = Target::in_folder(folder.path());
        let token = Token::parse(&"t".repeat(32)).unwrap();
        let access = Access::new(&token, 4780, read_only);
        let router = router(Arc::new(Gateway::new(target)), Arc::new(access));
        router.oneshot(request).await.unwrap().status()
    }

    fn request(method: &str, path: &str, headers: &[(&str, &str)]) -> Request<Body> {
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request.body(Body::from("{}")).unwrap()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_request_that_is_too_long_is_refused() {
        let bearer = format!("Bearer {}", "t".repeat(32));
        for (more, expected) in [(0, StatusCode::OK), (1, StatusCode::PAYLOAD_TOO_LARGE)] {
            let body = Body::from(" ".repeat(reply::REQUEST_BYTES_MAX + more));
            let request = request("POST", "/api/plan", &[("authorization", &bearer)]).map(|_| body);
            assert_eq!(status(false, request).await, expected);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_known_callers_change_anything() {
        let token = "t".repeat(32);
        let bearer = format!("Bearer {token}");
        let cookie = format!("other=1; imgcalc-4780={token}");
        let forwarded = format!("imgcalc-4781={token}");
        let (bearer, cookie) = (("authorization", bearer.as_str()), ("cookie", cookie.as_str()));
        let forwarded = [("host", "127.0.0.1:4781"), ("cookie", forwarded.as_str())];
        let own = ("x-imgcalc", "page");
        let calls = [
            ("GET", "/api/overview"),
            ("GET", "/api/access"),
            ("POST", "/api/plan"),
            ("POST", "/api/charts/curves"),
            ("POST", "/api/builds"),
            ("POST", "/api/builds/x/cancel"),
            ("POST", "/api/builds/x/priority/3"),
            ("POST", "/api/builds/x/refine"),
            ("POST", "/api/builds/x/amend"),
            ("POST", "/api/builds/x/retry"),
            ("POST", "/api/workers/w/drain"),
        ];
        let refused = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN];
        for (method, path) in calls {
            for headers in [
                vec![],
                vec![("authorization", "Bearer wrong")],
                vec![("cookie", "imgcalc-4780=t")],
                vec![forwarded[0], cookie, own],
                vec![own],
            ] {
                let found = status(false, request(method, path, &headers)).await;
                assert_eq!(
                    found,
                    StatusCode::UNAUTHORIZED,
                    "{method} {path} with {headers:?}"
                );
            }
            for headers in [
                vec![bearer],
                vec![cookie, own],
                vec![forwarded[0], forwarded[1], own],
            ] {
                let found = status(false, request(method, path, &headers)).await;
                assert!(
                    !refused.contains(&found),
                    "{method} {path} with {headers:?}: {found}"
                );
                let found = status(true, request(method, path, &headers)).await;
                let reads = method == "GET" || path.ends_with("plan") || path.ends_with("curves");
                assert_eq!(
                    found == StatusCode::FORBIDDEN,
                    !reads,
                    "{method} {path}, read only: {found}"
                );
            }
            // Another site can send the cookie, but not the header.
            let found = status(false, request(method, path, &[cookie])).await;
            assert_eq!(
                found == StatusCode::FORBIDDEN,
                method == "POST",
                "{method} {path}: {found}"
            );
        }
        assert_eq!(status(false, request("GET", "/", &[])).await, StatusCode::OK);
        assert_eq!(
            status(false, request("GET", "/../Cargo.toml", &[])).await,
            StatusCode::NOT_FOUND
        );
        assert_eq!(
            status(false, request("POST", "/api/session", &[bearer])).await,
            StatusCode::NO_CONTENT
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_read_only_page_looks_into_no_base_that_its_builds_do_not_use() {
        let folder = tempfile::tempdir().unwrap();
        let token = "t".repeat(32);
        let spec = format!(
            "name = 'n'\ndataset = 'd'\nbase = {:?}",
            folder.path().join("private")
        );
        for (read_only, said) in [(false, "no such folder"), (true, "read-only")] {
            let access = Access::new(&Token::parse(&token).unwrap(), 1, read_only);
            let router = router(
                Arc::new(Gateway::new(Target::in_folder(folder.path()))),
                Arc::new(access),
            );
            let request = request(
                "POST",
                "/api/plan",
                &[("authorization", &format!("Bearer {token}"))],
            );
            let answer = router
                .oneshot(request.map(|_| Body::from(spec.clone())))
                .await
                .unwrap();
            let body = axum::body::to_bytes(answer.into_body(), usize::MAX)
                .await
                .unwrap();
            assert!(String::from_utf8_lossy(&body).contains(said), "{body:?}");
        }
    }

    /// The response to a request for one of the page's files.
    async fn file(name: &str, headers: &[(&str, &str)]) -> Response {
        let token = Token::parse(&"t".repeat(32)).unwrap();
        let target = Target::in_folder(Path::new("/nowhere"));
        let access = Access::new(&token, 1, false);
        let router = router(Arc::new(Gateway::new(target)), Arc::new(access));
        let request = request("GET", &format!("/{name}"), headers);
        router.oneshot(request).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_known_answer_is_not_sent_again_and_large_ones_are_compressed() {
        let first = file("vendor.js", &[("accept-encoding", "gzip")]).await;
        assert_eq!(first.headers()[header::CONTENT_ENCODING], "gzip");
        let tag = first.headers()[header::ETAG].to_str().unwrap();
        let again = file("vendor.js", &[("if-none-match", tag)]).await;
        assert_eq!(again.status(), StatusCode::NOT_MODIFIED);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn all_files_of_the_page_have_at_most_100_kilobytes_together() {
        let mut bytes = 0;
        for name in page::names() {
            let answer = file(name, &[("accept-encoding", "gzip")]).await;
            let length = answer.headers()[header::CONTENT_LENGTH].to_str().unwrap();
            bytes += length.parse::<usize>().unwrap();
        }
        assert!((30_000..100_000).contains(&bytes), "{bytes} bytes");
    }
}
