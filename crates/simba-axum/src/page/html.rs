//! An HTML builder that escapes everything but string literals.

use std::fmt::{self, Display, Write};

use simba::PlannedInstant;

use crate::{dialog::Dialog, overview::is_hidden, url_name, view::instant};

/// A piece of HTML.
#[derive(Debug, Default)]
pub(super) struct Html(String);

impl Html {
    /// Adds markup. It can only be text of this program, and never a name or a message.
    pub(super) fn raw(&mut self, markup: &'static str) -> &mut Self {
        self.0.push_str(markup);
        self
    }

    /// Adds escaped text. It is also safe inside a quoted attribute value.
    pub(super) fn text(&mut self, text: impl Display) -> &mut Self {
        // Writing to a `String` cannot fail.
        write!(Escaping(&mut self.0), "{text}").ok();
        self
    }

    /// Adds an attribute to the tag that is open.
    pub(super) fn attribute(&mut self, name: &'static str, value: impl Display) -> &mut Self {
        self.raw(" ").raw(name).raw("=\"").text(value).raw("\"")
    }

    /// Adds an element that contains only text.
    pub(super) fn element(
        &mut self,
        open: &'static str,
        text: impl Display,
        close: &'static str,
    ) -> &mut Self {
        self.raw(open).text(text).raw(close)
    }

    /// Opens a section, and adds its heading.
    pub(super) fn section(&mut self, id: &'static str, title: &str, aside: impl Display) -> &mut Self {
        self.raw("<section id='").raw(id).element("'><h2>", url_name::readable(title), " ").element(
            "<small>",
            aside,
            "</small></h2>",
        )
    }

    /// Opens a table. Its rows are grids, which a browser takes for a table only with explicit roles.
    pub(super) fn table(&mut self, class: &'static str, heads: &[&str]) -> &mut Self {
        self.raw("<table role='table'")
            .attribute("class", class)
            .raw("><thead role='rowgroup'><tr role='row'>");
        for head in heads {
            self.element("<th role='columnheader'>", head, "");
        }
        self.raw("<tbody role='rowgroup'>")
    }

    /// Opens a row and its first cell.
    pub(super) fn row(&mut self, id: impl Display) -> &mut Self {
        self.raw("<tr role='row'").attribute("id", id).raw("><th role='rowheader'>")
    }

    /// Opens the next cell of a row.
    pub(super) fn cell(&mut self, class: &'static str) -> &mut Self {
        self.raw("<td role='cell'").attribute("class", class).raw(">")
    }

    /// Opens the next entry of a description list.
    pub(super) fn fact(&mut self, title: &'static str) -> &mut Self {
        self.raw("</div><div><dt>").raw(title).raw("<dd>")
    }

    /// Adds a link to the detail view of a `job` or a `lease`.
    pub(super) fn link(&mut self, view: &'static str, name: impl Display) -> &mut Self {
        let name = name.to_string();
        self.raw("<a").attribute("href", format_args!("?{view}={}", url_name::encode(&name)));
        self.element(">", url_name::readable(&name), "</a>")
    }

    /// Opens the tag of a button, with which the script opens the dialog for this action.
    ///
    /// The script reuses an element only for the same `id`, so a focused button keeps its action.
    pub(super) fn button(
        &mut self,
        action: &'static str,
        job: impl Display,
        at: Option<PlannedInstant>,
    ) -> &mut Self {
        let time = at.map_or_default(instant);
        self.raw("<button type='button' class='scripted'")
            .attribute("id", format_args!("do-{action}-{job}/{time}"));
        self.attribute("data-action", action).attribute("data-job", job).attribute("data-at", time)
    }

    /// Adds the texts of its dialog to a button.
    pub(super) fn dialog(&mut self, dialog: &Dialog) -> &mut Self {
        self.attribute("data-seen", dialog.fingerprint());
        self.attribute("data-pause", &dialog.pause).attribute("data-note", &dialog.note)
    }

    /// Adds the command lines that an operator needs next.
    pub(super) fn commands(&mut self, commands: &[&str], name: &str) -> &mut Self {
        self.raw("<p class='commands'>");
        for command in commands {
            self.element("<code>", format_args!("simba {command} {name}"), "</code> ");
        }
        self.raw("</p>")
    }

    pub(super) fn into_string(self) -> String {
        self.0
    }
}

struct Escaping<'a>(&'a mut String);

impl Write for Escaping<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for c in text.chars() {
            match c {
                '&' => self.0.push_str("&amp;"),
                '<' => self.0.push_str("&lt;"),
                '>' => self.0.push_str("&gt;"),
                '"' => self.0.push_str("&quot;"),
                '\'' => self.0.push_str("&#39;"),
                // Such characters are invisible, or reverse the text that follows.
                c if !matches!(c, '\n' | '\t') && is_hidden(c) => self.0.push('\u{fffd}'),
                c => self.0.push(c),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What could end a text, a value, an element or a comment, or begin a reference; and letters of several
    /// lengths.
    const PARTS: &[&str] = &[
        "<",
        ">",
        "&",
        "\"",
        "'",
        "/",
        "=",
        "`",
        "-->",
        "]]>",
        "</td>",
        "&lt;",
        ";",
        "#",
        " ",
        "\n",
        "a",
        "é",
        "\u{1f981}",
    ];

    fn unescaped(html: &str) -> String {
        let names = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&#39;", "'"), ("&amp;", "&")];
        names.iter().fold(html.to_owned(), |text, (name, character)| text.replace(name, character))
    }

    /// Every text of up to three parts.
    #[test]
    fn any_text_stays_the_same_text_and_is_never_markup() {
        let mut texts = vec![String::new()];
        for _ in 0..3 {
            let longer = texts.iter().flat_map(|text| PARTS.iter().map(move |part| format!("{text}{part}")));
            texts = longer.chain(texts.clone()).collect();
        }
        for text in texts {
            let mut html = Html::default();
            html.text(&text);
            let html = html.into_string();
            assert!(!html.contains(['<', '>', '"', '\'']), "{text:?} became {html:?}");
            assert_eq!(unescaped(&html), text);
        }
    }

    #[test]
    fn control_characters_are_replaced() {
        let mut html = Html::default();
        html.text("a\0b\u{202e}c");
        assert_eq!(html.into_string(), "a\u{fffd}b\u{fffd}c");
    }
}
