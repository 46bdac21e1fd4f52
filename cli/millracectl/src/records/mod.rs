//! `millracectl produce`, `consume` and `replay`.
//!
//! `schemas` converts keys and values between JSON and the format of the registry's serializers,
//! and `printer` writes consumed records.

pub mod consume;
mod filter;
mod line;
mod printer;
pub mod produce;
pub mod replay;
pub mod schemas;
mod template;
