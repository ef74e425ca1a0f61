//! The code blocks of a Markdown page.

pub struct CodeBlock {
    pub language: String,
    /// Without the indentation that it has in a list. Each line ends with a line break.
    pub text: String,
}

pub fn code_blocks(page: &str) -> Vec<CodeBlock> {
    let mut found = Vec::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let Some((indent, language)) = line.split_once("```") else {
            continue;
        };
        let inside = lines.by_ref().take_while(|line| line.trim() != "```");
        let inside: Vec<&str> = inside
            .map(|line| line.strip_prefix(indent).unwrap_or(line))
            .collect();
        found.push(CodeBlock {
            language: language.to_owned(),
            text: inside.join("\n") + "\n",
        });
    }
    found
}
