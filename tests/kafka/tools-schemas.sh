# The checks of schema registry clients: all write to the same topics with their serialisers, and each reads what
# all have written. It is sourced by tools.sh.

# How many records a client writes.
schema_records=3

check_schema_clients() {
    local format reason
    local all='avro json protobuf' writes_all='writes records with Avro, JSON and Protobuf schemas'
    local reads='reads the records that all of them wrote with schemas'
    if reason=$(node_lacks || python_lacks || go_lacks || rust_lacks); then
        skip 'clients of the schema registry' "$reason"
        return
    fi
    for format in $all; do "$klamm" topic create "schemas-$format"; done
    # This one is first because the JSON schema that it derives allows no other properties. That isn't backward
    # compatible with the open schemas of the others.
    schema_check confluent-kafka-go "$writes_all" schemas_write "$all" go_client schemas confluent-kafka-go
    schema_check confluent-kafka "$writes_all" schemas_write "$all" confluent_python
    # Those of Node.js need generated code for Protobuf, or write it in a way that others don't read.
    schema_check @confluentinc/schemaregistry 'writes records with Avro and JSON schemas' schemas_write 'avro json' node_client confluent
    schema_check @kafkajs/confluent-schema-registry 'writes records with Avro and JSON schemas' schemas_write 'avro json' node_client kafkajs
    schema_check franz-go/pkg/sr "$writes_all" schemas_write "$all" go_client schemas franz-go
    schema_check schema_registry_converter "$writes_all" schemas_write "$all" rust_client
    schema_check confluent-kafka-go "$reads" schemas_read go_client schemas confluent-kafka-go
    schema_check confluent-kafka "$reads" schemas_read confluent_python
    schema_check @confluentinc/schemaregistry "$reads" schemas_read node_client confluent
    schema_check @kafkajs/confluent-schema-registry "$reads" schemas_read node_client kafkajs
    schema_check franz-go/pkg/sr "$reads" schemas_read go_client schemas franz-go
    schema_check schema_registry_converter "$reads" schemas_read rust_client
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

go_client() {
    timeout "$check_seconds_max" "$go_libraries" "$@"
}

# The crate has no Kafka client, so franz-go carries its bytes.
rust_client() {
    local action=$1 format=$2 brokers=$3 registry=$4 topic=$5 count=$6
    if [ "$action" = write ]; then
        timeout "$check_seconds_max" "$converter" write "$format" "$registry" "$topic" "$count" |
            go_client hex write "$brokers" "$topic"
    else
        go_client hex read "$brokers" "$topic" "$count" |
            timeout "$check_seconds_max" "$converter" read "$format" "$registry"
    fi
}

schemas_write() {
    local formats=$1 format before
    shift
    for format in $formats; do
        before=$(end_offset "schemas-$format")
        "$@" write "$format" "$klamm_kafka" "$klamm_http" "schemas-$format" $schema_records
        equal "$(end_offset "schemas-$format")" $((before + schema_records))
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
