//! Connects to PostgreSQL, and classifies its errors.
//!
//! A JDBC URL is parsed into [`ConnectionSettings`], from which a task opens one [`Database`]. An
//! error's SQLSTATE decides whether a record is bad ([`is_data_error`]), the task reconnects, or
//! the task fails. An error without a SQLSTATE, such as a lost connection, is retriable.

use crate::error::{self, Error, Result};
use crate::file_access::FileAccess;
use crate::settings::{Config, SettingError};
use reqwest::Url;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, SignatureScheme};
use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio_postgres::config::{SslMode, TargetSessionAttrs};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Row, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;

/// The cache of prepared statements is emptied at this size.
const MAX_PREPARED_STATEMENTS: usize = 100;
/// Runs on each new connection. The timeout releases the row locks of a task that dies without
/// closing its connection.
const SESSION_SETUP: &str = "SET idle_in_transaction_session_timeout = '60s'; SET timezone = 'UTC'";
/// The longest wait for an exclusive lock on a table, during which all other queries of that table
/// wait too. It exceeds the default `deadlock_timeout`, after which autovacuum yields its lock.
const LOCK_TIMEOUT: &str = "1500ms";

/// The address, credentials, TLS mode and default schema of a database.
pub struct ConnectionSettings {
    config: tokio_postgres::Config,
    /// The `sslmode` option, which has the same values as in libpq.
    ssl_mode: String,
    root_certificates: Option<String>,
    schema: Option<String>,
}

/// An open connection to PostgreSQL, with its prepared statements cached by their SQL text.
pub struct Database {
    pub client: Client,
    statements: RefCell<HashMap<String, Statement>>,
}

impl ConnectionSettings {
    pub fn new(settings: &Config, files: &FileAccess) -> Result<ConnectionSettings, SettingError> {
        let invalid = |problem: String| SettingError::new("connection.url", problem);
        let mut url = Url::parse(settings.text("connection.url").trim_start_matches("jdbc:"))
            .ok()
            .filter(|url| matches!(url.scheme(), "postgres" | "postgresql") && url.has_host())
            .ok_or_else(|| {
                invalid("expected a URL such as jdbc:postgresql://localhost:5432/shop".to_owned())
            })?;
        let mut options: HashMap<String, String> = url.query_pairs().into_owned().collect();
        url.set_query(None);
        let mut config: tokio_postgres::Config = url
            .as_str()
            .parse()
            .map_err(|cause| invalid(error::describe(&cause)))?;

        let mut setting = |name, option, before_host: Option<&[u8]>| {
            let own = settings.optional(name);
            let option = options.remove(option);
            let mut in_url = option.iter().map(String::as_bytes).chain(before_host);
            if own.is_some_and(|own| in_url.any(|value| value != own.as_bytes())) {
                return Err(SettingError::new(
                    settings.given_as(name).unwrap_or(name),
                    "connection.url has another value for this setting; remove one of them",
                ));
            }
            Ok(own.map(str::to_owned).or(option))
        };

        let user = config.get_user().filter(|user| !user.is_empty());
        if let Some(user) = setting("connection.user", "user", user.map(str::as_bytes))? {
            config.user(user);
        }
        if let Some(password) = setting("connection.password", "password", config.get_password())? {
            config.password(password);
        }

        let root_certificates = setting("ssl.truststore.location", "sslrootcert", None)?;
        if let Some(roots) = &root_certificates {
            files.check_truststore("connection.url", roots)?;
        }
        let verifies =
            options.remove("ssl").is_some_and(|ssl| ssl != "false") || root_certificates.is_some();
        let ssl_mode = options
            .remove("sslmode")
            .unwrap_or_else(|| if verifies { "verify-full" } else { "prefer" }.to_owned());
        config.ssl_mode(match ssl_mode.as_str() {
            "disable" => SslMode::Disable,
            "allow" | "prefer" => SslMode::Prefer,
            "require" | "verify-ca" | "verify-full" => SslMode::Require,
            other => {
                return Err(invalid(format!(
                    "sslmode={other} is invalid; expected disable, \
                prefer, require, verify-ca or verify-full"
                )));
            }
        });
        if root_certificates.is_some() && config.get_ssl_mode() != SslMode::Require {
            return Err(invalid(format!(
                "sslmode={ssl_mode} does not use sslrootcert or ssl.truststore.location"
            )));
        }

        let schema = options.remove("currentSchema");
        let application = options.remove("ApplicationName");
        if let Some(option) = options.keys().min() {
            return Err(invalid(format!(
                "the option {option} is not supported; use user, password, ssl, sslmode, \
                 sslrootcert, currentSchema or ApplicationName"
            )));
        }

        config
            .application_name(application.as_deref().unwrap_or("millrace-connect"))
            .connect_timeout(Duration::from_secs(10));
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        Ok(ConnectionSettings {
            config,
            ssl_mode,
            root_certificates,
            schema,
        })
    }

    pub async fn connect(&self) -> Result<Database> {
        let tls = match (self.ssl_mode.as_str(), self.root_certificates.as_deref()) {
            (mode @ ("verify-ca" | "verify-full"), roots) | (mode @ "require", roots @ Some(_)) => {
                (*crate::connectors::tls_config(roots, None, mode == "verify-full")?).clone()
            }
            _ => {
                let mut config = (*crate::connectors::tls_config(None, None, false)?).clone();
                let verifier =
                    AnyCertificate(config.crypto_provider().signature_verification_algorithms);
                config
                    .dangerous()
                    .set_certificate_verifier(Arc::new(verifier));
                config
            }
        };
        let (client, connection) = self.config.connect(MakeRustlsConnect::new(tls)).await?;
        // The client reports the connection's errors.
        tokio::spawn(connection);
        client.batch_execute(SESSION_SETUP).await?;
        if let Some(schema) = &self.schema {
            client
                .execute("SELECT set_config('search_path', $1, false)", &[schema])
                .await?;
        }
        Ok(Database {
            client,
            statements: RefCell::default(),
        })
    }
}

impl Database {
    /// Runs an `IF NOT EXISTS` statement outside a transaction. PostgreSQL still reports a
    /// duplicate if another task creates the same table at that moment. A second attempt then finds
    /// the table.
    pub async fn change_schema(&self, ddl: &str) -> Result<(), tokio_postgres::Error> {
        const DUPLICATE: [SqlState; 3] = [
            SqlState::UNIQUE_VIOLATION,
            SqlState::DUPLICATE_TABLE,
            SqlState::DUPLICATE_OBJECT,
        ];
        match self.client.batch_execute(ddl).await {
            Err(error) if error.code().is_some_and(|code| DUPLICATE.contains(code)) => {
                self.client.batch_execute(ddl).await
            }
            result => result,
        }
    }

    /// Runs a statement that locks a table exclusively. If the table is in use for too long, the
    /// error is retriable. The timeout lasts until the end of the transaction, if there is one.
    pub async fn execute_exclusively(&self, table: &str, sql: &str) -> Result<()> {
        let statements = format!("SET LOCAL lock_timeout = '{LOCK_TIMEOUT}'; {sql}");
        match self.client.batch_execute(&statements).await {
            Err(error) if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) => {
                Err(Error::retriable(format!(
                    "another session has held a lock on table {table} for more than \
                     {LOCK_TIMEOUT}, and must end its transaction before the sink can run {sql}"
                )))
            }
            result => Ok(result?),
        }
    }

    /// Returns whether an existing table has any rows.
    pub async fn has_rows(&self, table: &str) -> Result<bool> {
        let query = format!("SELECT FROM {table} LIMIT 1");
        Ok(self.client.execute(&query, &[]).await? > 0)
    }

    /// Executes a prepared statement with one parameter, and returns the number of rows.
    pub async fn execute(&self, sql: &str, parameter: &str) -> Result<u64, tokio_postgres::Error> {
        let statement = self.prepare(sql).await?;
        self.client.execute(&statement, &[&parameter]).await
    }

    /// Executes a prepared query with one parameter.
    pub async fn query(
        &self,
        sql: &str,
        parameter: &str,
    ) -> Result<Vec<Row>, tokio_postgres::Error> {
        let statement = self.prepare(sql).await?;
        self.client.query(&statement, &[&parameter]).await
    }

    async fn prepare(&self, sql: &str) -> Result<Statement, tokio_postgres::Error> {
        if let Some(statement) = self.statements.borrow().get(sql) {
            return Ok(statement.clone());
        }
        let statement = self.client.prepare(sql).await?;
        let mut statements = self.statements.borrow_mut();
        if statements.len() >= MAX_PREPARED_STATEMENTS {
            statements.clear();
        }
        statements.insert(sql.to_owned(), statement.clone());
        Ok(statement)
    }
}

/// Returns whether the values of a row caused the error: invalid data, a violated constraint, a key
/// that appears twice, or a value that is too large for its index.
pub fn is_data_error(error: &tokio_postgres::Error) -> bool {
    error.as_db_error().is_some_and(|error| {
        // Types such as `tsvector` and `ltree` report invalid input as a syntax error. One in a
        // statement has a position, and one in a trigger has a context.
        let is_invalid_input = *error.code() == SqlState::SYNTAX_ERROR
            && error.position().is_none()
            && error.where_().is_none();
        is_invalid_input || matches!(&error.code().code()[..2], "21" | "22" | "23" | "54")
    })
}

pub fn describe(error: &tokio_postgres::Error) -> String {
    match error.as_db_error() {
        Some(error) => format!(
            "PostgreSQL: {} (SQLSTATE {})",
            error.message(),
            error.code().code()
        ),
        None => format!("PostgreSQL: {}", error::describe(error)),
    }
}

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Error {
        let is_retriable = error.code().is_none_or(|state| {
            // Connections, rollbacks, resources, locks and shutdowns, or a concurrent change of a
            // table.
            matches!(
                &state.code()[..2],
                "08" | "25" | "40" | "53" | "55" | "57" | "58"
            ) || matches!(
                state.code(),
                "23505" | "42P01" | "42P07" | "42703" | "42710" | "42804"
            )
        });
        if is_retriable {
            Error::Retriable(describe(&error))
        } else {
            Error::Fatal(describe(&error))
        }
    }
}

/// A verifier that accepts any server certificate. The modes `prefer` and `require` ask for
/// encryption, but not for authentication of the server.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
