//! Classifies responses. Only one in the format of S3, Google or Azure is trusted, because a proxy may have
//! answered instead.

use reqwest::{Method, StatusCode, header::HeaderMap};
use simba_backend::Failure;
use simba_connect::{foreign_response, http_failure};

/// The kind of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    Read,
    List,
    Write,
    Delete,
}

impl RequestKind {
    pub(crate) fn of(method: &Method, query: &str) -> Self {
        match *method {
            Method::PUT => Self::Write,
            Method::GET if query.split('&').any(|part| ["list-type=2", "comp=list"].contains(&part)) => {
                Self::List
            }
            Method::GET => Self::Read,
            // Azure's deletes are batches, which are posted.
            _ => Self::Delete,
        }
    }
}

/// The text of an element in an error document.
pub(crate) fn element<'a>(body: &'a str, name: &str) -> &'a str {
    let found = body.split_once("<Error").and_then(|(_, error)| error.split_once(&format!("<{name}>")));
    found.and_then(|(_, rest)| rest.split(['<', '\n']).next()).unwrap_or_default().trim_end_matches('.')
}

/// Fails unless the store itself reports a success, a missing object or an unmet condition.
pub(crate) fn check(
    place: &str,
    asked: RequestKind,
    status: StatusCode,
    headers: &HeaderMap,
    body: &str,
) -> Result<(), Failure> {
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let has_id = ["x-amz-request-id", "x-ms-request-id", "x-guploader-uploadid"]
        .iter()
        .any(|name| headers.contains_key(*name));
    // A web server gives its maintenance page an ETag too.
    let is_object =
        header("etag").is_some() && !header("content-type").is_some_and(|kind| kind.starts_with("text/"));
    let is_success = match asked {
        RequestKind::List => body.contains("<ListBucketResult") || body.contains("<EnumerationResults"),
        RequestKind::Read => has_id || is_object,
        RequestKind::Write => header("etag").is_some() && (has_id || body.is_empty()),
        RequestKind::Delete => has_id || status == StatusCode::NO_CONTENT,
    };

    let code: &str = header("x-ms-error-code").unwrap_or_else(|| element(body, "Code"));
    // Some errors have the status of another kind of failure.
    let (like, advice): (u16, &str) = match (status.as_u16(), code) {
        (200..=299, _) if is_success => return Ok(()),
        // Some servers refuse a second create this way.
        (304, _) if is_success && asked == RequestKind::Write => return Ok(()),
        (200..=299, _) | (_, "") => return Err(foreign_response(place, status)),
        (404, "NoSuchBucket" | "ContainerNotFound") => (404, "; create the bucket"),
        (404, _) if asked == RequestKind::List => (404, "; the endpoint must not contain the bucket's name"),
        (404, "NoSuchKey" | "BlobNotFound") => return Ok(()),
        (
            409,
            "ConditionalRequestConflict"
            | "OperationAborted"
            | "ConcurrentModification"
            | "BlobAlreadyExists",
        )
        | (412, "PreconditionFailed" | "ConditionNotMet")
            if asked == RequestKind::Write =>
        {
            return Ok(());
        }
        (409 | 412, _) | (_, "InvalidObjectState") => {
            (409, "; Simba's objects must not be immutable, leased or archived")
        }
        (301 | 307, _) | (_, "AuthorizationHeaderMalformed" | "IllegalLocationConstraintException") => {
            let region = header("x-amz-bucket-region").map(|region| format!("; the bucket is in {region}"));
            (301, &format!("{}; check the region and the endpoint", region.unwrap_or_default()))
        }
        (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken" | "TokenRefreshRequired") => {
            (403, "; check the credentials; `simba schema grants` prints the permissions")
        }
        (501, _) => (501, "; the server must support conditional writes"),
        (_, "RequestTimeout") => (408, ""),
        (status, _) => (status, ""),
    };

    let message: &str = Some(element(body, "Message")).filter(|text| !text.is_empty()).unwrap_or(code);
    Err(http_failure(like, format!("{place}: {status}: {message}{advice}")))
}

#[cfg(test)]
mod tests {
    use simba_backend::{Effect, FailureKind};

    use super::*;

    fn checked(asked: RequestKind, status: u16, headers: &[(&str, &str)], body: &str) -> Result<(), Failure> {
        let headers =
            headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
        check("s3://b", asked, StatusCode::from_u16(status).unwrap(), &headers, body)
    }

    #[test]
    fn a_page_of_a_proxy_proves_nothing_whatever_its_status() {
        let page = [("etag", "\"1\""), ("content-type", "text/html")];
        for asked in [RequestKind::Read, RequestKind::List, RequestKind::Write, RequestKind::Delete] {
            for status in [200, 301, 302, 304, 400, 401, 403, 404, 409, 412, 501] {
                for (headers, body) in [(&page[..], "<html>Sorry</html>"), (&[], "{}"), (&[], "")] {
                    let failure = checked(asked, status, headers, body).unwrap_err();
                    assert_eq!(
                        (failure.kind, failure.effect),
                        (FailureKind::Busy, Effect::Unknown),
                        "{failure}"
                    );
                }
            }
        }
    }

    #[test]
    fn the_code_of_an_error_decides_what_it_means() {
        for (asked, status, code, advice) in [
            (RequestKind::Read, 404, "NoSuchKey", None),
            (RequestKind::Write, 409, "BlobAlreadyExists", None),
            (RequestKind::List, 404, "NoSuchKey", Some("the bucket's name")),
            (RequestKind::Write, 409, "BlobImmutableDueToPolicy", Some("immutable")),
            (RequestKind::Write, 412, "LeaseIdMissing", Some("leased")),
            (RequestKind::Read, 301, "PermanentRedirect", Some("is in eu-west-1")),
        ] {
            let body = format!("<Error><Code>{code}</Code></Error>");
            match (checked(asked, status, &[("x-amz-bucket-region", "eu-west-1")], &body), advice) {
                (Ok(()), None) => {}
                (Err(failure), Some(advice))
                    if failure.kind == FailureKind::Unsuitable && failure.message.contains(advice) => {}
                other => panic!("{code}: {other:?}"),
            }
        }
    }
}
