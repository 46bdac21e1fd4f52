mod provider;
mod token_source;
mod tokens;
mod validator;
