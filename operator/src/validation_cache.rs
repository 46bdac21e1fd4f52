//! Caches the result of validating each object against its schema's rules, once per generation. The
//! operator validates objects itself because they may predate the installed schema.

use crate::object_key::ObjectKey;
use parking_lot::Mutex;
use std::collections::HashMap;

#[derive(Debug, Default)]
pub struct ValidationCache {
    /// For each object, the generation that was validated and its validation error, if any.
    results: Mutex<HashMap<ObjectKey, (Option<i64>, Option<String>)>>,
}

impl ValidationCache {
    /// Returns the object's validation errors as one message. Calls `check` only for a new
    /// generation.
    pub fn validation_error<R: ToString>(
        &self,
        key: &ObjectKey,
        generation: Option<i64>,
        check: impl FnOnce() -> Vec<R>,
    ) -> Option<String> {
        let mut results = self.results.lock();
        if let Some((cached_generation, error)) = results.get(key)
            && *cached_generation == generation
        {
            return error.clone();
        }
        let errors: Vec<String> = check().iter().map(R::to_string).collect();
        let error = (!errors.is_empty()).then(|| errors.join("; "));
        results.insert(key.clone(), (generation, error.clone()));
        error
    }

    pub fn forget(&self, key: &ObjectKey) {
        let mut results = self.results.lock();
        results.remove(key);
    }
}
