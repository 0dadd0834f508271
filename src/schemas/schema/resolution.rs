//! Reads what one version of a schema has written in the terms of another.

use crate::{Schema, SchemaError};

impl Schema {
    /// A schema that decodes this one's data as `reader` sees it: with its names for fields and symbols, and with its
    /// defaults for the fields that the data lacks. The result is only for decoding.
    ///
    /// It follows each format's specification, but keeps the fields that the reader lacks, and the writer's units, scales and
    /// integer sizes. Avro's aliases count in both directions, and also through the other versions in `history`.
    pub fn read_as(&self, reader: &Schema, history: &[&Schema]) -> Result<Schema, SchemaError> {
        Ok(match (self, reader) {
            (Schema::Avro(writer), Schema::Avro(reader)) => {
                let history = Vec::from_iter(history.iter().filter_map(|it| match it {
                    Schema::Avro(version) => Some(version),
                    _ => None,
                }));
                Schema::Avro(writer.read_as(reader, &history)?)
            }
            (Schema::Protobuf(writer), Schema::Protobuf(reader)) => {
                Schema::Protobuf(writer.read_as(reader)?)
            }
            // JSON has its names in the data.
            _ => self.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::{AvroJson, Schema, SchemaType};

    fn avro(fields: &str) -> Schema {
        let text = format!("{{'type':'record','name':'R','fields':[{fields}]}}");
        Schema::parse(SchemaType::Avro, &text.replace('\'', "\""), &[]).unwrap()
    }

    fn protobuf(body: &str) -> Schema {
        let text = format!("syntax = 'proto3'; message Value {{ {body} }}");
        Schema::parse(SchemaType::Protobuf, &text, &[]).unwrap()
    }

    fn read(writer: &Schema, json: &str, reader: &Schema, history: &[&Schema]) -> String {
        let data = writer
            .encode(&json.replace('\'', "\""), AvroJson::Readable)
            .unwrap();
        let resolved = writer.read_as(reader, history).unwrap();
        resolved.validate(&data).unwrap();
        resolved
            .decode(&data, AvroJson::Readable)
            .unwrap()
            .replace('"', "'")
    }

    /// Each line has the writer's fields, its record, the reader's fields, and what that reads.
    fn check(schema: fn(&str) -> Schema, table: &str) {
        for line in table.lines() {
            let [writer, json, reader, expected] = Vec::from_iter(line.split(" | "))[..] else {
                panic!("{line}")
            };
            let (writer, reader) = (schema(writer), schema(reader));
            assert_eq!(reader.differences_from(&writer), [], "{line}");
            assert_eq!(read(&writer, json, &reader, &[]), expected, "{line}");
        }
    }

    #[test]
    #[rustfmt::skip]
    fn each_compatible_change_of_avro_is_resolved() {
        check(avro, "{'name':'a','type':'int'} | {'a':1} | {'name':'b','aliases':['a'],'type':'long'} | {'b':1}
            {'name':'b','aliases':['a'],'type':'int'} | {'b':1} | {'name':'a','type':'int','default':0} | {'a':1}
            {'name':'a','type':'int'} | {'a':1} | {'name':'b','type':{'type':'array','items':'int'},'default':[7]} | {'a':1,'b':[7]}
            {'name':'a','type':'int'} | {'a':1} | {'name':'b','type':['string','null'],'default':'x'} | {'a':1,'b':'x'}
            {'name':'a','type':'int'} | {'a':1} | {'name':'a','type':['null','double']} | {'a':1}
            {'name':'a','type':'int'} | {'a':1} | {'name':'a','type':['string','long']} | {'a':{'long':1}}
            {'name':'a','type':['int','string']} | {'a':1} | {'name':'a','type':['string','long']} | {'a':{'long':1}}
            {'name':'a','type':'bytes'} | {'a':'Ã¤'} | {'name':'a','type':'string'} | {'a':'ä'}
            {'name':'a','type':{'type':'bytes','logicalType':'decimal','precision':9,'scale':2}} | {'a':'2.50'} | {'name':'a','type':'string'} | {'a':'2.50'}
            {'name':'a','type':'string'} | {'a':'2.50'} | {'name':'a','type':{'type':'bytes','logicalType':'decimal','precision':9,'scale':2}} | {'a':'2.50'}
            {'name':'a','type':'int'} | {'a':1} | {'name':'a','type':{'type':'int','logicalType':'date'}} | {'a':'1970-01-02'}
            {'name':'a','type':{'type':'int','logicalType':'time-millis'}} | {'a':1000} | {'name':'a','type':{'type':'long','logicalType':'time-micros'}} | {'a':'00:00:01.000'}
            {'name':'a','type':{'type':'enum','name':'E','symbols':['X','Y']}} | {'a':'X'} | {'name':'a','type':{'type':'enum','name':'E','symbols':['Y','Z'],'default':'Z'}} | {'a':'Z'}
            {'name':'a','type':['null','R']} | {'a':{'a':null}} | {'name':'b','aliases':['a'],'type':['R','null']} | {'b':{'b':null}}");
    }

    #[test]
    fn a_field_of_avro_is_followed_through_several_renames() {
        let first = avro("{'name':'a','type':'int'}");
        let second = avro("{'name':'b','aliases':['a'],'type':'int'}");
        let third = avro("{'name':'c','aliases':['b'],'type':'int'}");
        assert_eq!(read(&first, "{'a':1}", &third, &[&second]), "{'c':1}");
        assert_eq!(read(&third, "{'c':1}", &first, &[&second]), "{'a':1}");
    }

    #[test]
    fn an_incompatible_message_stays_as_it_was_written() {
        let [writer, reader] = ["int32 a = 1;", "string b = 1;"].map(protobuf);
        assert_eq!(read(&writer, "{'a':1}", &reader, &[]), "{'a':1}");
    }

    #[test]
    #[rustfmt::skip]
    fn each_compatible_change_of_protobuf_is_resolved() {
        check(protobuf, "int32 a = 1; | {'a':1} | int32 b = 1; reserved 'a'; | {'b':1}
            int32 b = 1; reserved 'a', 'c'; reserved 2; | {'b':1} | int32 a = 1; int32 c = 2; | {'a':1,'c':0}
            int32 a = 1; | {'a':1} | optional int32 b = 2; repeated Value c = 3; map<int32,Value> d = 4; | {'a':1,'c':[],'d':{}}
            int64 a = 1; | {'a':5000000000} | int32 a = 1; | {'a':'5000000000'}
            int32 a = 1; | {'a':2} | bool a = 1; | {'a':true}
            bytes a = 1; | {'a':'eA=='} | repeated string a = 1; | {'a':['x']}
            repeated string a = 1; | {'a':['x','y']} | string a = 1; | {'a':'y'}
            int32 a = 1; | {'a':1} | enum E { X = 0; Y = 1; } E a = 1; E b = 2; | {'a':'Y','b':'X'}
            enum E { X = 0; Y = 1; } repeated E a = 1; | {'a':['X','Y']} | enum E { Z = 0; } repeated E a = 1; | {'a':['Z','Y']}
            map<string,int32> a = 1; | {'a':{'k':1}} | map<string,int32> b = 1; | {'b':{'k':1}}
            message M { int32 a = 1; int32 b = 2; } M m = 1; | {'m':{'a':1,'b':2}} | message M { int32 b = 1; int32 a = 2; } M n = 1; | {'n':{'b':1,'a':2}}
            message M { int32 a = 1; } M m = 1; | {'m':{'a':1}} | message M { int32 a = 2; } M m = 1; | {'m':{'a':0}}
            int32 dropped = 1; int32 b = 2; | {'dropped':1,'b':2} | int32 b = 1; | {'dropped':1,'b':2}");
    }
}
