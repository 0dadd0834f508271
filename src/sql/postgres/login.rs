//! The beginning of a connection: TLS, and a login at the cluster with the client's password.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use klamm_client::{Client, ClientConfig};
use klamm_command::profile::Profile;
use klamm_sql_read::Schemas;
use klamm_sql_tables::Cluster;
use klamm_transport::Stream;
use pgwire::messages::startup::{
    Authentication, GssEncRequest, NegotiateProtocolVersion, SslRequest, Startup,
};
use pgwire::messages::{PgWireFrontendMessage as Request, ProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Server;
use super::backend::Backend;
use super::connection::Connection;
use super::errors::Code;
use super::interrupts::Interrupts;
use super::variables::Variables;
use super::wire::{self, Reader, Writer};

const LOGIN_TIMEOUT: Duration = Duration::from_secs(20);

impl Server {
    /// `None` if the client has left, or only wanted to cancel a statement.
    pub(super) async fn admit(&self, socket: TcpStream) -> Result<Option<Connection>> {
        timeout(LOGIN_TIMEOUT, self.greet(socket))
            .await
            .context("it hasn't logged in in time")?
    }

    async fn greet(&self, socket: TcpStream) -> Result<Option<Connection>> {
        let (stream, received) = self.negotiate_tls(socket).await?;
        let lacks_tls = self.tls.is_some() && !stream.is_tls();
        let (mut reader, mut writer) = wire::split(stream, &received);
        let startup = match reader.next().await? {
            Some(Request::Startup(startup)) => startup,
            // Most drivers send it without TLS.
            Some(Request::CancelRequest(request)) => {
                self.cancel_keys.cancel(&request);
                return Ok(None);
            }
            _ => return Ok(None),
        };
        reader.context.awaiting_frontend_startup = false;
        let outcome = match lacks_tls {
            true => Err(Code::LoginRefused
                .with("this server requires TLS: set sslmode to verify-full")
                .into()),
            false => self.log_in(startup, &mut reader, &mut writer).await,
        };
        match outcome {
            Ok(Some(mut backend)) => {
                reader.context.authentication_in_progress = false;
                let (key, cancellations) = self.cancel_keys.register();
                backend.variables.process_id = key.pid;
                writer.add(Authentication::Ok)?;
                writer.add(key)?;
                Ok(Some(Connection::new(
                    backend,
                    Interrupts::new(reader, cancellations),
                    writer,
                )))
            }
            Ok(None) => Ok(None),
            Err(error) => Err(writer.close(error).await),
        }
    }

    /// Also returns what it has read of the next message. It never reads ahead, so nothing unencrypted can pass as encrypted.
    async fn negotiate_tls(&self, mut socket: TcpStream) -> Result<(Stream, Vec<u8>)> {
        socket.set_nodelay(true)?;
        let mut request = [0; SslRequest::BODY_SIZE];
        while socket.read_exact(&mut request).await.is_ok() {
            let wants_tls = SslRequest::is_ssl_request_packet(&request);
            if let (true, Some((tls, _))) = (wants_tls, &self.tls) {
                socket.write_all(b"S").await?;
                return Ok((tls.accept(socket).await?, Vec::new()));
            }
            if !wants_tls && !GssEncRequest::is_gss_enc_request_packet(&request) {
                return Ok((Stream::Plain(socket), request.into()));
            }
            socket.write_all(b"N").await?;
        }
        Ok((Stream::Plain(socket), Vec::new()))
    }

    async fn log_in(
        &self,
        startup: Startup,
        reader: &mut Reader,
        writer: &mut Writer,
    ) -> Result<Option<Backend>> {
        ensure!(
            startup.protocol_number_major == 3,
            Code::NotSupported.with("this server speaks version 3 of the protocol")
        );
        let extensions = Vec::from_iter(
            startup
                .parameters
                .keys()
                .filter(|it| it.starts_with("_pq_."))
                .cloned(),
        );
        if startup.protocol_number_minor > 0 || !extensions.is_empty() {
            writer.add(NegotiateProtocolVersion::new(
                ProtocolVersion::PROTOCOL3_0.into(),
                extensions,
            ))?;
        }
        let variables = Variables::new(startup.parameters)?;
        let mut profile = self.profile.clone();
        if self.asks_for_passwords {
            writer.add(Authentication::CleartextPassword)?;
            writer.flush().await?;
            let password = match reader.next().await? {
                Some(Request::PasswordMessageFamily(message)) => message.into_password()?.password,
                // psql connects again when it has asked its user.
                None => return Ok(None),
                Some(_) => bail!(Code::ProtocolViolation.with("expected a password")),
            };
            (profile.username, profile.password) = (Some(variables.user.clone()), Some(password));
        }
        let cluster = self.connect(&profile).await?;
        let place = self.places.clone().try_acquire_owned();
        let place = place.map_err(|_| {
            Code::TooManyConnections.with("too many clients are connected (see --max-connections)")
        })?;
        Ok(Some(Backend::new(
            self.session.for_user(cluster),
            variables,
            place,
        )))
    }

    async fn connect(&self, profile: &Profile) -> Result<Cluster> {
        let client =
            Client::connect_with(ClientConfig::from(&*self.brokers), profile.security()?).await?;
        Ok(Cluster {
            client,
            schemas: Schemas::new(self.registry.client(profile)?),
        })
    }
}
