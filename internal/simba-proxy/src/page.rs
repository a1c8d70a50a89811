//! A web server that gives every request the same response.

use std::{
    io::{self, BufRead, BufReader, Error, Read, Result, Write},
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    thread,
};

use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};

/// A page on a free loopback port. Dropping it closes the port.
#[derive(Debug)]
pub struct Page {
    addr: SocketAddr,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Page {
    /// What proxies answer in place of a store: no route, a firewall's refusal, and a maintenance page.
    pub const OF_PROXIES: [(u16, &str); 4] = [
        (404, "no route"),
        (404, r#"{"message":"no route"}"#),
        (403, "<html>Forbidden</html>"),
        (200, "<html>Back soon</html>"),
    ];

    /// Starts the server. It uses TLS if `identity` has the paths of a certificate and its key.
    ///
    /// # Errors
    /// There is no free port, or the files are unusable.
    pub fn start(status: u16, body: &str, identity: Option<&(PathBuf, PathBuf)>) -> Result<Self> {
        Self::with_headers(status, "", body, identity)
    }

    /// Starts a server that refuses each request with 429, and a `Retry-After` of so many seconds.
    ///
    /// # Errors
    /// There is no free port.
    pub fn throttling(seconds: u32) -> Result<Self> {
        Self::with_headers(429, &format!("Retry-After: {seconds}\r\n"), "", None)
    }

    fn with_headers(
        status: u16,
        headers: &str,
        body: &str,
        identity: Option<&(PathBuf, PathBuf)>,
    ) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let tls = identity.map(tls).transpose()?;
        let page = Self { addr: listener.local_addr()?, requests: Arc::default() };
        let head = "Connection: close\r\nContent-Type: text/html\r\nETag: \"1\"\r\nLast-Modified: Thu, 01 Jan 2026 00:00:00 GMT";
        let response = format!(
            "HTTP/1.1 {status} Page\r\n{headers}{head}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );

        let requests = Arc::downgrade(&page.requests);
        thread::spawn(move || {
            for stream in listener.incoming().flatten().take_while(|_| requests.strong_count() > 0) {
                let tls = tls.clone();
                let response = response.clone();
                let requests = requests.clone();
                let note = move |head| {
                    requests
                        .upgrade()
                        .map(|all| all.lock().unwrap_or_else(PoisonError::into_inner).push(head))
                };
                thread::spawn(move || match tls {
                    Some(tls) => serve(
                        StreamOwned::new(ServerConnection::new(tls).map_err(Error::other)?, stream),
                        &response,
                        note,
                    ),
                    None => serve(stream, &response, note),
                });
            }
        });

        Ok(page)
    }

    /// Its address.
    #[must_use]
    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// The first line and the headers of each request so far, in lower case.
    #[must_use]
    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        // The listener's thread wakes up, and finds the page gone.
        self.requests = Arc::default();
        drop(TcpStream::connect(self.addr));
    }
}

#[expect(deprecated, reason = "`ring` is the only TLS provider of the workspace")]
fn tls((cert, key): &(PathBuf, PathBuf)) -> Result<Arc<ServerConfig>> {
    let cert = CertificateDer::from_pem_file(cert).map_err(Error::other)?;
    let key = PrivateKeyDer::from_pem_file(key).map_err(Error::other)?;
    let builder = ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions().map_err(Error::other)?;
    builder.with_no_client_auth().with_single_cert(vec![cert], key).map(Arc::new).map_err(Error::other)
}

fn serve(stream: impl Read + Write, response: &str, note: impl FnOnce(String) -> Option<()>) -> Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    // The head ends with a line that is only CRLF.
    while stream.read_line(&mut head)? > 2 {}
    head.make_ascii_lowercase();

    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    io::copy(&mut stream.by_ref().take(length.unwrap_or(0)), &mut io::sink())?;
    note(head);

    stream.get_mut().write_all(response.as_bytes())?;
    stream.get_mut().flush()
}
