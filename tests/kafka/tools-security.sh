# The checks with TLS, logins and ACLs, on a broker with the files of `klamm security init`. It is sourced by tools.sh.

# Replaces the broker by a secure one. The user shop may use the topics and groups that begin with shop-.
start_secure_klamm() {
    stop "$klamm_pid"
    "$klamm" security init --out "$work/security" >/dev/null
    # The ports of the broker that has just stopped.
    KLAMM__LISTENERS__NATIVE__BIND=$klamm_native KLAMM__LISTENERS__NATIVE__ADVERTISED=$klamm_native \
        KLAMM__LISTENERS__KAFKA__BIND=$klamm_kafka KLAMM__LISTENERS__KAFKA__ADVERTISED=$klamm_kafka \
        KLAMM__LISTENERS__HTTP__ENABLED=false KLAMM__NODE__DATA_DIR=$work/secure-data \
        KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS=0 \
        "$klamm" server --config "$work/security/node-1/klamm.toml" >"$work/secure.log" 2>&1 &
    klamm_pid=$!
    wait_until "$start_seconds_max" "$klamm_pid" "$work/secure.log" grep -q ' listens on ' "$work/secure.log"
    export KLAMM_CLIENT_PROFILE=$work/security/admin
    "$klamm" user create shop --produce 'shop-*' --consume 'shop-*' --group 'shop-*' --out "$work/shop" >/dev/null
    export SASL_USERNAME=shop SSL_CERT_FILE=$work/shop/ca.crt NODE_EXTRA_CA_CERTS=$work/shop/ca.crt
    SASL_PASSWORD=$(sed -n 's/^sasl.password=//p' "$work/shop/kcat.properties")
    export SASL_PASSWORD
}

check_security() {
    local library
    start_secure_klamm
    if [ -z "$java_reason" ]; then
        java_check 'ConsoleProducer, ConsoleConsumer' 'TLS and SCRAM by the file of `klamm user create`; another topic is denied' \
            java_with_scram
        java_check 'ConfigCommand, AclCommand' 'with a client certificate: create a user and its ACLs, which work' \
            java_with_certificate
        java_check 'AclCommand, ConsoleProducer' 'an ACL for a role; OAUTHBEARER by the files of `klamm token create` with that role' \
            java_with_token
    fi
    lacks kcat >/dev/null ||
        check kcat "$(kcat_version)" 'TLS with both SCRAMs, PLAIN and a client certificate; a wrong password is refused' kcat_secure
    node_lacks >/dev/null || check_secure_library kafkajs node "$libraries/kafkajs.js"
    python_lacks >/dev/null || for library in aiokafka kafka-python; do
        check_secure_library $library "$python" "$libraries/${library//-/_}_client.py"
    done
    go_lacks >/dev/null || for library in franz-go kafka-go sarama; do
        check_secure_library $library "$go_libraries" $library
    done
}

# check_secure_library NAME COMMAND…
check_secure_library() {
    check "$1" "$(library_version "$1")" 'with TLS and ACLs: writes with SCRAM-SHA-256, and reads in a group with SCRAM-SHA-512' \
        library_secure "$@"
}

library_secure() {
    local topic=shop-$1
    shift
    "$klamm" topic create "$topic"
    SASL_MECHANISM=SCRAM-SHA-256 timeout "$check_seconds_max" "$@" produce "$klamm_kafka" "$topic" none <"$work/lines"
    SASL_MECHANISM=SCRAM-SHA-512 timeout "$check_seconds_max" "$@" consume "$klamm_kafka" "$topic" "$topic" "$lines" >"$work/read"
    cmp "$work/lines" "$work/read"
}

java_with_scram() {
    local config=$work/shop/client.properties
    "$klamm" topic create shop-java
    seq 1000 | at ConsoleProducer --topic shop-java --command-config "$config"
    at consumer.ConsoleConsumer --topic shop-java --group shop-java --from-beginning --max-messages 1000 \
        --command-config "$config" --command-property sasl.mechanism=SCRAM-SHA-512 | cmp - <(seq 1000)
    { consume payroll 0 earliest 1 --command-config "$config" 2>&1 || true; } | says 'TopicAuthorizationException.*payroll'
}

java_with_certificate() {
    local admin=(--command-config "$work/security/admin/client.properties")
    configs "${admin[@]}" --alter --entity-type users --entity-name ada --add-config 'SCRAM-SHA-512=[iterations=8192,password=lovelace]'
    at AclCommand "${admin[@]}" --add --allow-principal User:ada --producer --topic notes
    at AclCommand "${admin[@]}" --list --topic notes | says 'principal=User:ada, host=\*, operation=WRITE, permissionType=ALLOW'
    as_ada() {
        KLAMM_PASSWORD=lovelace "$klamm" "$@" --username ada --sasl-mechanism SCRAM-SHA-512
    }
    as_ada topic create notes
    fails as_ada topic create letters | says TOPIC_AUTHORIZATION_FAILED
}

java_with_token() {
    local allowed
    "$klamm" topic create robots
    at AclCommand --command-config "$work/security/admin/client.properties" --add --allow-principal Role:robots --producer --topic robots
    allowed=$("$klamm" token create --user robot --role robots --out "$work/robot" | sed -n 's/.*KAFKA_OPTS=//p')
    java_options+=("$allowed")
    seq 100 | at ConsoleProducer --topic robots --command-config "$work/robot/client.properties"
    "$klamm" consume robots | cmp - <(seq 100)
}

kcat_secure() {
    local mechanism
    secure_kcat() {
        timeout "$check_seconds_max" kcat -F "$1/kcat.properties" -b "$klamm_kafka" -t shop-kcat "${@:2}"
    }
    "$klamm" topic create shop-kcat
    for mechanism in SCRAM-SHA-256 SCRAM-SHA-512 PLAIN; do
        echo $mechanism | secure_kcat "$work/shop" -X sasl.mechanism=$mechanism -P
    done
    equal "$(secure_kcat "$work/security/admin" -C -e -q | xargs)" 'SCRAM-SHA-256 SCRAM-SHA-512 PLAIN'
    fails secure_kcat "$work/shop" -X sasl.password=wrong -L -m 1 | says 'invalid user name or password'
}
