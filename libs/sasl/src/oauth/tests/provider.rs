//! An HTTP server that stands in for an identity provider.

use parking_lot::Mutex;
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

#[derive(Default)]
struct ProviderState {
    response: (u16, String),
    requests: Vec<String>,
}

#[derive(Clone)]
pub struct Provider {
    pub url: String,
    state: Arc<Mutex<ProviderState>>,
}

impl Provider {
    pub async fn start(body: &str) -> Provider {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let provider = Provider {
            url: format!(
                "http://{}/path?q=1",
                listener.local_addr().expect("address")
            ),
            state: Arc::default(),
        };
        provider.respond(200, body);
        let server = provider.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                server.serve(stream).await.ok();
            }
        });
        provider
    }

    pub fn respond(&self, status: u16, body: &str) {
        self.state.lock().response = (status, body.to_owned());
    }

    pub fn requests(&self) -> Vec<String> {
        self.state.lock().requests.clone()
    }

    async fn serve(&self, stream: TcpStream) -> std::io::Result<()> {
        let mut stream = BufReader::new(stream);
        let mut request = String::new();
        while stream.read_line(&mut request).await? > "\r\n".len() {}
        let length = request
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "))
            .map_or(0, |text| text.parse().expect("a number"));
        (&mut stream)
            .take(length)
            .read_to_string(&mut request)
            .await?;
        let (status, body) = {
            let mut state = self.state.lock();
            state.requests.push(request);
            state.response.clone()
        };
        let response = format!(
            "HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(response.as_bytes()).await
    }
}
