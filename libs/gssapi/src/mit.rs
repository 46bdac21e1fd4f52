//! The calls into MIT's library. Every login acquires its credentials again, so a replaced keytab
//! or a renewed ticket takes effect at once.

use libgssapi::context::{ClientCtx, CtxFlags, SecurityContext, ServerCtx};
use libgssapi::credential::{Cred, CredUsage};
use libgssapi::error::Error;
use libgssapi::name::Name;
use libgssapi::oid::{GSS_MECH_KRB5, GSS_NT_HOSTBASED_SERVICE, GSS_NT_KRB5_PRINCIPAL, OidSet};
use libgssapi::util::Buf;
use millrace_sasl::kerberos::{GssContext, GssError, GssLibrary, GssName};
use parking_lot::Mutex;

// Error codes from krb5.h.
const KRB5_KDC_UNREACH: i32 = -1_765_328_228;
const KRB5_REALM_CANT_RESOLVE: i32 = -1_765_328_164;

pub(crate) struct MitKerberos;

impl GssLibrary for MitKerberos {
    fn default_realm(&self) -> Result<String, GssError> {
        // GSS-API has no call for this, but appends the default realm to a name that has none.
        let name = import(&GssName::Principal("user".to_owned()))?;
        let qualified = name.canonicalize(Some(GSS_MECH_KRB5)).map_err(convert)?;
        Ok(to_text(&qualified)?.trim_start_matches("user@").to_owned())
    }

    fn server_context(&self, server: &GssName) -> Result<Box<dyn GssContext>, GssError> {
        let credentials = acquire(Some(server), CredUsage::Accept)?;
        Ok(Box::new(MitContext {
            context: Mutex::new(ServerCtx::new(Some(credentials))),
            advance: |context: &mut ServerCtx, token| context.step(token, None),
        }))
    }

    fn client_context(
        &self,
        client: Option<&GssName>,
        server: &GssName,
    ) -> Result<Box<dyn GssContext>, GssError> {
        let credentials = acquire(client, CredUsage::Initiate)?;
        let server = import(server)?;
        let flags = CtxFlags::GSS_C_MUTUAL_FLAG | CtxFlags::GSS_C_INTEG_FLAG;
        let context = ClientCtx::new(Some(credentials), server, flags, Some(GSS_MECH_KRB5));

        Ok(Box::new(MitContext {
            context: Mutex::new(context),
            advance: |context: &mut ClientCtx, token| {
                context.step((!token.is_empty()).then_some(token), None)
            },
        }))
    }
}

struct MitContext<C> {
    /// The mutex only makes the context `Sync`.
    context: Mutex<C>,
    advance: fn(&mut C, &[u8]) -> Result<Option<Buf>, Error>,
}

impl<C: SecurityContext + Send> GssContext for MitContext<C> {
    fn step(&mut self, token: &[u8]) -> Result<Vec<u8>, GssError> {
        let response = (self.advance)(self.context.get_mut(), token).map_err(convert)?;
        Ok(response.as_deref().unwrap_or_default().to_vec())
    }

    fn is_established(&self) -> bool {
        self.context.lock().is_complete()
    }

    fn client_principal(&self) -> Result<String, GssError> {
        let name = self.context.lock().source_name().map_err(convert)?;
        to_text(&name)
    }

    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, GssError> {
        let token = self.context.get_mut().wrap(false, message);
        Ok(token.map_err(convert)?.to_vec())
    }

    fn verify(&mut self, token: &[u8]) -> Result<Vec<u8>, GssError> {
        let message = self.context.get_mut().unwrap(token);
        Ok(message.map_err(convert)?.to_vec())
    }
}

/// The credentials are valid only for Kerberos, so a peer cannot select SPNEGO or NTLM.
fn acquire(name: Option<&GssName>, usage: CredUsage) -> Result<Cred, GssError> {
    let name = name.map(import).transpose()?;
    let mechanisms = OidSet::singleton(GSS_MECH_KRB5).map_err(convert)?;
    Cred::acquire(name.as_ref(), None, usage, Some(&mechanisms)).map_err(convert)
}

fn import(name: &GssName) -> Result<Name, GssError> {
    let (text, kind) = match name {
        GssName::Principal(text) => (text, GSS_NT_KRB5_PRINCIPAL),
        GssName::Service(text) => (text, GSS_NT_HOSTBASED_SERVICE),
    };
    Name::new(text.as_bytes(), Some(kind)).map_err(convert)
}

/// A lossy conversion would give different principals the same name.
fn to_text(name: &Name) -> Result<String, GssError> {
    let bytes = name.display_name().map_err(convert)?;
    String::from_utf8(bytes.to_vec()).map_err(|_| GssError::new("the principal is not UTF-8"))
}

/// Must run on the thread of the failed call, where the library keeps the error's details.
fn convert(error: Error) -> GssError {
    let generic = "Unspecified GSS failure.  Minor code may provide more information";
    GssError {
        message: error.to_string().replace(generic, "Kerberos error"),
        is_retriable: matches!(
            error.minor.cast_signed(),
            KRB5_KDC_UNREACH | KRB5_REALM_CANT_RESOLVE
        ),
    }
}
