# The checks of Kafka's broker settings (docs/reference/kafka-settings.md), against Kafka's own classes. It is sourced by tools.sh.
#
#   KLAMM_SETTINGS_SEED=N     the seed of the first random server.properties; each further file takes the next number
#   KLAMM_SETTINGS_FILES=N    how many random files
# shellcheck shell=bash disable=SC2154 # The files share variables.

settings_sources=tests/kafka/settings
settings_manual=docs/reference/kafka-settings.md

check_settings() {
    local reason client="Kafka's settings" seed=${KLAMM_SETTINGS_SEED:-$SRANDOM} files=${KLAMM_SETTINGS_FILES:-6}
    if reason=$(lacks javac); then
        skip "$client" "$reason"
        return
    fi
    javac -Xlint:all,-path -Werror -cp "$kafka_lib/*" -d "$work/settings-classes" "$settings_sources"/*.java
    echo "random settings: KLAMM_SETTINGS_SEED=$seed KLAMM_SETTINGS_FILES=$files"
    check "$client" - "each broker setting changes the imported config, or a notice or a refusal names it" \
        compare_settings every
    check "$client" - "from one \`server.properties\`, Klamm describes the same broker, topic and group as a running Kafka" \
        compare_settings real "$settings_manual" "$settings_sources/server.properties"
    check "$client" - "from random \`server.properties\`, Klamm describes what Kafka's classes compute, or names the setting" \
        compare_settings random "$settings_manual" "$seed" "$files"
    check "$client" - "topics and groups accept the extreme values that Kafka's controller accepts" \
        compare_settings boundaries
}

compare_settings() {
    timeout "$check_seconds_max" java "${java_options[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=error \
        -cp "$work/settings-classes:$kafka_lib/*" Settings "$klamm" "$work/settings" "$@"
}
