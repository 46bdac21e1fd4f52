use crate::plan::Plan;
pub struct ExpectedWarnings;
impl ExpectedWarnings {
    pub fn new(_: &Plan) -> Self {
        ExpectedWarnings
    }
    pub fn includes(&self, text: &str) -> bool {
        !text.contains("invariant")
    }
}
