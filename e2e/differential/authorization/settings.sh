# Sourced by run.sh. Replaces the broker settings of peers.sh for the authorization suites.
#
# User:ANONYMOUS is a super user because Kafka's controller listener needs that. Sessions on the
# EXPIRING listener last three seconds.

settings() { # dir broker_port controller_port
    local ports user users='' allow_everyone=false
    # The two given ports are not bound yet, so they can be returned again.
    read -ra ports < <(free_ports 4 | tr ' ' '\n' | grep -vx -e "$2" -e "$3" | xargs)
    local listeners=PLAINTEXT://127.0.0.1:$2,CLIENT://127.0.0.1:${ports[0]}
    listeners+=,EXPIRING://127.0.0.1:${ports[1]}
    for user in admin alice bob user{0..79}; do
        users+=" user_$user=\"$user-password\""
    done
    [[ ${suite-} != allow-everyone ]] || allow_everyone=true
    local plain="org.apache.kafka.common.security.plain.PlainLoginModule required$users;"
    local scram="org.apache.kafka.common.security.scram.ScramLoginModule required;"
    cat <<P
process.roles=broker,controller
node.id=1
listeners=$listeners,CONTROLLER://127.0.0.1:$3
advertised.listeners=$listeners
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CLIENT:SASL_PLAINTEXT,EXPIRING:SASL_PLAINTEXT
controller.quorum.voters=1@127.0.0.1:$3
log.dirs=$1/data
offsets.topic.num.partitions=4
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=4
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
group.initial.rebalance.delay.ms=0
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.client.plain.sasl.jaas.config=$plain
listener.name.client.scram-sha-256.sasl.jaas.config=$scram
listener.name.client.scram-sha-512.sasl.jaas.config=$scram
listener.name.expiring.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256
listener.name.expiring.plain.sasl.jaas.config=$plain
listener.name.expiring.scram-sha-256.sasl.jaas.config=$scram
listener.name.expiring.connections.max.reauth.ms=3000
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:ANONYMOUS
allow.everyone.if.no.acl.found=$allow_everyone
${PEER_SETTINGS-}
P
}
