//! Writes a [tree](super::tree) as `.proto` text, with the layout that Confluent's registry stores.
//!
//! Two schemas are the same for the registry if their texts are, so each space counts: the lines that separate the
//! parts of a nested message are as indented as its first line.

use super::tree::{
    Enum, Extend, Extensions, Field, FieldType, File, Group, ImportKind, Label, MAX_FIELD_NUMBER,
    Message, Method, MethodType, Numbers, Oneof, Reserved, ReservedItem, Service, Setting, Value,
};

/// The text of a whole file.
pub fn print(file: &File) -> String {
    let mut printer = Printer {
        text: String::new(),
        indent: 0,
    };
    printer.file(file);
    printer.text
}

struct Printer {
    text: String,
    /// The spaces before the line that is being written.
    indent: usize,
}

impl Printer {
    fn file(&mut self, file: &File) {
        if let Some(syntax) = &file.syntax {
            self.line(&["syntax = \"", syntax, "\";"]);
        }
        if let Some(package) = &file.package {
            self.line(&["package ", package, ";"]);
        }
        self.separate(!file.imports.is_empty());
        for (kind, keyword) in [
            (ImportKind::Plain, "import \""),
            (ImportKind::Public, "import public \""),
            (ImportKind::Weak, "import weak \""),
        ] {
            for import in file.imports.iter().filter(|import| import.kind == kind) {
                self.line(&[keyword, &import.path, "\";"]);
            }
        }
        self.separate(!file.options.is_empty());
        self.option_lines(&file.options);
        self.separate(!file.messages.is_empty() || !file.enums.is_empty());
        self.types(&file.messages, &file.enums);
        self.separate(!file.extends.is_empty());
        file.extends.iter().for_each(|extend| self.extend(extend));
        self.separate(!file.services.is_empty());
        for service in &file.services {
            self.service(service);
        }
    }

    fn types(&mut self, messages: &[Message], enums: &[Enum]) {
        for message in messages {
            self.start(&["message ", &message.name]);
            self.message_body(message);
        }
        for item in enums {
            self.enumeration(item);
        }
    }

    fn message_body(&mut self, message: &Message) {
        self.open();
        self.part(&message.reserved, |printer, reserved| {
            printer.reserved(reserved, MAX_FIELD_NUMBER);
        });
        self.part(&message.options, Printer::option_line);
        self.part(&message.fields, Printer::field);
        self.part(&message.oneofs, Printer::oneof);
        self.part(&message.groups, Printer::group);
        self.part(&message.extensions, Printer::extensions);
        self.part(&message.extends, Printer::extend);
        if !message.messages.is_empty() || !message.enums.is_empty() {
            self.start_part();
            self.indent += 2;
            self.types(&message.messages, &message.enums);
            self.indent -= 2;
        }
        self.close("}\n");
    }

    fn field(&mut self, field: &Field) {
        self.start(&[label(field.label)]);
        match &field.kind {
            FieldType::Named(name) => self.text.push_str(name),
            FieldType::Map { key, value } => self.push(&["map<", key, ", ", value, ">"]),
        }
        self.push(&[" ", &field.name, " = ", &field.number.to_string()]);
        self.options(&field.options);
        self.text.push_str(";\n");
    }

    fn oneof(&mut self, oneof: &Oneof) {
        self.start(&["oneof ", &oneof.name]);
        self.open();
        self.part(&oneof.options, Printer::option_line);
        self.part(&oneof.fields, Printer::field);
        self.part(&oneof.groups, Printer::group);
        self.close("}\n");
    }

    fn group(&mut self, group: &Group) {
        let number = group.number.to_string();
        self.start(&[
            label(group.label),
            "group ",
            &group.body.name,
            " = ",
            &number,
        ]);
        self.options(&group.options);
        self.message_body(&group.body);
    }

    fn extensions(&mut self, extensions: &Extensions) {
        self.start(&["extensions "]);
        for (index, range) in extensions.ranges.iter().enumerate() {
            self.text.push_str(if index > 0 { ", " } else { "" });
            self.numbers(range, MAX_FIELD_NUMBER);
        }
        self.options(&extensions.options);
        self.text.push_str(";\n");
    }

    fn extend(&mut self, extend: &Extend) {
        self.start(&["extend ", &extend.message]);
        self.open();
        self.part(&extend.fields, Printer::field);
        self.part(&extend.groups, Printer::group);
        self.close("}\n");
    }

    fn enumeration(&mut self, item: &Enum) {
        self.start(&["enum ", &item.name]);
        self.open();
        if !item.reserved.is_empty() || !item.options.is_empty() || !item.values.is_empty() {
            self.start_part();
        }
        self.indent += 2;
        for reserved in &item.reserved {
            self.reserved(reserved, i32::MAX);
        }
        self.option_lines(&item.options);
        for value in &item.values {
            self.start(&[&value.name, " = ", &value.number.to_string()]);
            self.options(&value.options);
            self.text.push_str(";\n");
        }
        self.indent -= 2;
        self.close("}\n");
    }

    fn reserved(&mut self, reserved: &Reserved, max: i32) {
        self.start(&["reserved "]);
        for (index, item) in reserved.items.iter().enumerate() {
            self.text.push_str(if index > 0 { ", " } else { "" });
            match item {
                ReservedItem::Numbers(range) => self.numbers(range, max),
                ReservedItem::Name(name) => self.push(&["\"", name, "\""]),
            }
        }
        self.text.push_str(";\n");
    }

    fn numbers(&mut self, range: &Numbers, max: i32) {
        self.text.push_str(&range.first.to_string());
        if range.is_range && range.last >= max {
            self.text.push_str(" to max");
        } else if range.is_range {
            self.push(&[" to ", &range.last.to_string()]);
        }
    }

    fn service(&mut self, service: &Service) {
        self.start(&["service ", &service.name]);
        self.open();
        self.part(&service.options, Printer::option_line);
        self.part(&service.methods, Printer::method);
        self.close("}\n");
    }

    fn method(&mut self, method: &Method) {
        self.start(&["rpc ", &method.name, " ("]);
        self.method_type(&method.input);
        self.text.push_str(") returns (");
        self.method_type(&method.output);
        self.text.push(')');
        if !method.options.is_empty() {
            self.open();
            self.part(&method.options, Printer::option_line);
            self.close("}");
        }
        self.text.push_str(";\n");
    }

    fn method_type(&mut self, side: &MethodType) {
        self.push(&[if side.is_stream { "stream " } else { "" }, &side.message]);
    }

    fn option_lines(&mut self, options: &[Setting]) {
        options.iter().for_each(|option| self.option_line(option));
    }

    fn option_line(&mut self, option: &Setting) {
        self.start(&["option "]);
        self.setting(option);
        self.text.push_str(";\n");
    }

    /// In brackets, on one line if there is one.
    fn options(&mut self, options: &[Setting]) {
        if !options.is_empty() {
            self.text.push(' ');
            self.list(options, options.len() == 1, Printer::setting);
        }
    }

    fn setting(&mut self, setting: &Setting) {
        for (index, part) in setting.name.iter().enumerate() {
            self.text.push_str(if index > 0 { "." } else { "" });
            if part.is_extension {
                self.push(&["(", &part.name, ")"]);
            } else {
                self.text.push_str(&part.name);
            }
        }
        self.text.push_str(" = ");
        match &setting.value {
            Value::List(values) => self.list(values, values.len() == 1, Printer::value),
            value => self.value(value),
        }
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::Text(bytes) => self.quoted(bytes),
            Value::Number(word) | Value::Word(word) => self.text.push_str(word),
            Value::List(values) => self.list(values, false, Printer::value),
            Value::Map(entries) => {
                self.text.push('{');
                self.items(entries, |printer, (key, value)| {
                    printer.push(&[key, ": "]);
                    printer.value(value);
                });
                self.text.push('}');
            }
        }
    }

    fn list<T>(&mut self, items: &[T], on_one_line: bool, print: fn(&mut Printer, &T)) {
        self.text.push('[');
        if on_one_line {
            items.iter().for_each(|item| print(self, item));
        } else {
            self.items(items, print);
        }
        self.text.push(']');
    }

    /// Each on a line of its own, with commas between them.
    fn items<T>(&mut self, items: &[T], print: fn(&mut Printer, &T)) {
        self.text.push('\n');
        self.indent += 2;
        for (index, item) in items.iter().enumerate() {
            self.start(&[]);
            print(self, item);
            let is_last = index + 1 == items.len();
            self.text.push_str(if is_last { "\n" } else { ",\n" });
        }
        self.indent -= 2;
        self.start(&[]);
    }

    fn quoted(&mut self, bytes: &[u8]) {
        self.text.push('"');
        for chunk in bytes.utf8_chunks() {
            for character in chunk.valid().chars() {
                match escape(character) {
                    Some(letter) => self.text.extend(['\\', letter]),
                    None if character.is_ascii_control() => self.octal(character as u8),
                    None => self.text.push(character),
                }
            }
            for byte in chunk.invalid() {
                self.octal(*byte);
            }
        }
        self.text.push('"');
    }

    fn octal(&mut self, byte: u8) {
        self.text.push_str(&format!("\\{byte:03o}"));
    }

    fn separate(&mut self, is_needed: bool) {
        if is_needed {
            self.text.push('\n');
        }
    }

    fn open(&mut self) {
        self.text.push_str(" {");
    }

    fn close(&mut self, end: &str) {
        if !self.text.ends_with('{') {
            self.start(&[]);
        }
        self.text.push_str(end);
    }

    /// A part of a body, if it has any items: an empty line separates it from the part before.
    fn part<T>(&mut self, items: &[T], print: impl Fn(&mut Printer, &T)) {
        if items.is_empty() {
            return;
        }
        self.start_part();
        self.indent += 2;
        items.iter().for_each(|item| print(self, item));
        self.indent -= 2;
    }

    fn start_part(&mut self) {
        if !self.text.ends_with('{') {
            self.start(&[]);
        }
        self.text.push('\n');
    }

    fn line(&mut self, pieces: &[&str]) {
        self.start(pieces);
        self.text.push('\n');
    }

    fn start(&mut self, pieces: &[&str]) {
        self.text.extend(std::iter::repeat_n(' ', self.indent));
        self.push(pieces);
    }

    fn push(&mut self, pieces: &[&str]) {
        self.text.extend(pieces.iter().copied());
    }
}

fn label(label: Option<Label>) -> &'static str {
    match label {
        Some(Label::Optional) => "optional ",
        Some(Label::Required) => "required ",
        Some(Label::Repeated) => "repeated ",
        None => "",
    }
}

/// The letter behind the backslash.
fn escape(character: char) -> Option<char> {
    Some(match character {
        '\x07' => 'a',
        '\x08' => 'b',
        '\x0c' => 'f',
        '\n' => 'n',
        '\r' => 'r',
        '\t' => 't',
        '\x0b' => 'v',
        '\\' | '\'' | '"' => character,
        _ => return None,
    })
}
