//! `sasl.kerberos.principal.to.local.rules`, which shorten a principal to a user name.
//!
//! The first rule that matches applies. `DEFAULT` matches the default realm, and keeps a
//! principal's first component. `RULE:[2:$1@$0](.*@SALES)s/@.*///L` matches principals with two
//! components. It formats `Web/host@SALES` as `Web@SALES`, checks that text against the filter in
//! parentheses, removes the realm, and converts the result to `web`.

use millrace_tls::Substitution;

const SYNTAX: &str = "expected DEFAULT or RULE:[n:format](filter)s/pattern/replacement/g/L, in \
                      which each part after the brackets is optional";

#[derive(Clone, Debug)]
pub struct PrincipalRules {
    texts: Vec<String>,
    /// `None` is `DEFAULT`.
    rules: Vec<Option<Rule>>,
}

#[derive(Clone, Debug)]
struct Rule {
    components: usize,
    format: String,
    filter: Option<Substitution>,
    substitution: Option<Substitution>,
    max_replacements: usize,
    convert_case: fn(&str) -> String,
}

impl PartialEq for PrincipalRules {
    fn eq(&self, other: &Self) -> bool {
        self.texts == other.texts
    }
}

impl PrincipalRules {
    pub fn parse(texts: Vec<String>) -> Result<PrincipalRules, String> {
        let rules = texts
            .iter()
            .map(|text| parse_rule(text).map_err(|problem| format!("{text} is invalid: {problem}")))
            .collect::<Result<_, _>>()?;
        Ok(PrincipalRules { texts, rules })
    }

    /// Returns the user name, or the reason why the principal has none.
    pub(super) fn user_name(
        &self,
        principal: &str,
        default_realm: &str,
    ) -> Result<String, &'static str> {
        let parts = split(principal).ok_or("the principal is not user[/instance]@REALM")?;
        // A KDC may give a ticket with this name to any client (RFC 8062).
        if parts[1..] == ["WELLKNOWN", "ANONYMOUS"] {
            return Err("the ticket is anonymous");
        }

        let name = self.rules.iter().find_map(|rule| match rule {
            None => (parts[0] == default_realm).then(|| parts[1].to_owned()),
            Some(rule) => rule.apply(&parts),
        });
        match name {
            None => Err("no rule in sasl.kerberos.principal.to.local.rules matches"),
            Some(name) if name.is_empty() || name.contains(['/', '@']) => {
                Err("the matching rule gives a user name that is empty or contains / or @")
            }
            Some(name) => Ok(name),
        }
    }
}

impl Rule {
    fn apply(&self, parts: &[&str]) -> Option<String> {
        if parts.len() != self.components + 1 {
            return None;
        }

        let mut name = expand(&self.format, parts)?;
        if let Some(filter) = &self.filter
            && !filter.matches_whole(&name)
        {
            return None;
        }

        if let Some(substitution) = &self.substitution {
            name = substitution.replace(&name, self.max_replacements);
        }
        Some((self.convert_case)(&name))
    }
}

/// Returns the realm, followed by the one or two components. A name with an escaped separator is
/// refused, because it could pass for another principal.
fn split(principal: &str) -> Option<Vec<&str>> {
    let (name, realm) = principal.split_once('@')?;
    let mut parts = vec![realm];
    parts.extend(name.split('/'));
    (parts.len() <= 3 && !principal.contains('\\')).then_some(parts)
}

/// Replaces each `$n` with `parts[n]`. Returns `None` if there is no such part.
fn expand(format: &str, parts: &[&str]) -> Option<String> {
    let mut pieces = format.split('$');
    let mut text = pieces.next()?.to_owned();
    for piece in pieces {
        let digits = piece.bytes().take_while(u8::is_ascii_digit).count();
        let index: usize = piece[..digits].parse().ok()?;
        text.push_str(parts.get(index)?);
        text.push_str(&piece[digits..]);
    }
    Some(text)
}

fn parse_rule(text: &str) -> Result<Option<Rule>, String> {
    if text == "DEFAULT" {
        return Ok(None);
    }

    let mut rest = text;
    let header = take_between(&mut rest, "RULE:[", ']').ok_or(SYNTAX)?;
    let (components, format) = header.split_once(':').ok_or(SYNTAX)?;
    let components = usize::from(components.parse::<u8>().map_err(|_| SYNTAX)?);
    if expand(format, &vec![""; components + 1]).is_none() {
        return Err(format!("the format can refer only to $0 to ${components}"));
    }

    let filter = take_between(&mut rest, "(", ')')
        .map(|pattern| Substitution::new(pattern, ""))
        .transpose()?;

    let mut substitution = None;
    let mut max_replacements = 1;
    if let Some(pattern) = take_between(&mut rest, "s/", '/') {
        let replacement = take_between(&mut rest, "", '/').ok_or(SYNTAX)?;
        substitution = Some(Substitution::new(pattern, replacement)?);
        if let Some(flags) = rest.strip_prefix('g') {
            max_replacements = usize::MAX;
            rest = flags;
        }
    }

    let convert_case = match rest.trim_prefix('/') {
        "" => str::to_owned,
        "L" => str::to_lowercase,
        "U" => str::to_uppercase,
        _ => return Err(SYNTAX.to_owned()),
    };
    Ok(Some(Rule {
        components,
        format: format.to_owned(),
        filter,
        substitution,
        max_replacements,
        convert_case,
    }))
}

/// If `text` starts with `opening`, consumes it up to `closing` and returns the text between them.
fn take_between<'a>(text: &mut &'a str, opening: &str, closing: char) -> Option<&'a str> {
    let (inner, rest) = text.strip_prefix(opening)?.split_once(closing)?;
    *text = rest;
    Some(inner)
}
