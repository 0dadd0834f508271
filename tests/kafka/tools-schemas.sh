# The checks of schema registry clients: all write to the same topics with their serialisers, and each reads what
# all have written. It is sourced by tools.sh.

# How many records a client writes.
schema_records=3

check_schema_clients() {
    local format
    if [ ! -d "$NODE_PATH/@confluentinc" ] || [ ! -x "$python" ]; then
        skip 'clients of the schema registry' 'the libraries of Node.js or Python are missing'
        return
    fi
    for format in avro json protobuf; do "$klamm" topic create "schemas-$format"; done
    # Those of Node.js need generated code for Protobuf, or write it in a way that others don't read.
    schema_check confluent-kafka 'writes records with Avro, JSON and Protobuf schemas' schemas_write 'avro json protobuf' confluent_python
    schema_check @confluentinc/schemaregistry 'writes records with Avro and JSON schemas' schemas_write 'avro json' node_client confluent
    schema_check @kafkajs/confluent-schema-registry 'writes records with Avro and JSON schemas' schemas_write 'avro json' node_client kafkajs
    schema_check confluent-kafka 'reads the records that all of them wrote with schemas' schemas_read confluent_python
    schema_check @confluentinc/schemaregistry 'reads the records that all of them wrote with schemas' schemas_read node_client confluent
    schema_check @kafkajs/confluent-schema-registry 'reads the records that all of them wrote with schemas' schemas_read node_client kafkajs
    schema_check @confluentinc/schemaregistry 'writes what `klamm consume` shows as JSON' schemas_shown
}

schema_check() {
    local client=$1
    shift
    check "$client" "$(library_version "$client")" "$@"
}

confluent_python() {
    timeout "$check_seconds_max" "$python" "$libraries/confluent_schemas.py" "$@"
}

node_client() {
    local library=$1 action=$2 format=$3
    shift 3
    timeout "$check_seconds_max" node "$libraries/schemas.js" "$library" "$action" "${format^^}" "$@"
}

schemas_write() {
    local formats=$1 format
    shift
    for format in $formats; do
        "$@" write "$format" "$klamm_kafka" "$klamm_http" "schemas-$format" $schema_records
    done
}

schemas_read() {
    local format count
    for format in avro json protobuf; do
        count=$(end_offset "schemas-$format")
        "$@" read "$format" "$klamm_kafka" "$klamm_http" "schemas-$format" "$count" | tr -d ' ' >"$work/read"
        cmp <(all_orders "$count") "$work/read"
    done
}

# all_orders COUNT: what the clients write, one after the other.
all_orders() {
    local at
    for ((at = 0; at < $1; at++)); do
        printf '{"id":%d,"note":"%dFässer"}\n' $((at % schema_records + 1)) $((at % schema_records + 1))
    done
}

schemas_shown() {
    local format
    for format in avro json protobuf; do
        "$klamm" consume "schemas-$format" --output json --registry "$klamm_http" |
            sed 's/.*"value":\({[^}]*}\).*/\1/; s/"id":"\([0-9]*\)"/"id":\1/' | tr -d ' ' >"$work/read"
        cmp <(all_orders "$(end_offset "schemas-$format")") "$work/read"
    done
}
