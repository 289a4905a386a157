#!/usr/bin/env bash
# kafka.sh start | wipe | version | generator
# Three Kafka nodes on 127.0.0.1, each a broker and a controller: clients on 9191..9193.
set -euo pipefail
. "$(dirname "$0")/env.sh"
D=$CLUSTERS/kafka
# The heap and the collector are those of Kafka's start script, but the heap only grows as needed.
java=(java -cp "$KAFKA/lib/*:$KAFKA/classes" -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20
  -XX:InitiatingHeapOccupancyPercent=35 -Dorg.slf4j.simpleLogger.defaultLogLevel=warn "${JAVA_FLAGS[@]}")

node() {
  cat >"$D/n$1.properties" <<C
node.id=$1
process.roles=broker,controller
controller.quorum.voters=1@127.0.0.1:9291,2@127.0.0.1:9292,3@127.0.0.1:9293
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:919$1,CONTROLLER://127.0.0.1:929$1
advertised.listeners=PLAINTEXT://127.0.0.1:919$1,CONTROLLER://127.0.0.1:929$1
log.dirs=$D/n$1
auto.create.topics.enable=false
# Each replica syncs each append. This includes the internal topic with the consumers' acknowledgements.
log.flush.interval.messages=1
min.insync.replicas=2
unclean.leader.election.enable=false
# With three partitions instead of 50, more groups share a sync.
offsets.topic.num.partitions=3
share.coordinator.state.topic.num.partitions=3
group.share.min.heartbeat.interval.ms=500
# The files of one run must be gone before the next begins.
log.segment.delete.delay.ms=500
C
  "${java[@]}" -XX:TieredStopAtLevel=1 kafka.tools.StorageTool format -t Y21xLWJlbmNobWFyay0wMQ -c "$D/n$1.properties"
  exec "${java[@]}" kafka.Kafka "$D/n$1.properties"
}

case $1 in
start)
  mkdir -p "$D/pids"
  for i in 1 2 3; do
    node $i >"$D/n$i.out" 2>&1 </dev/null &
    echo $! >"$D/pids/n$i.pid"
  done
  for i in 1 2 3; do await "$D/pids/n$i.pid" "$D/n$i.out" listens 919$i; done
  ;;
wipe) stop_pids "$D/pids" KILL; rm -rf "$D" ;;
version) echo "$KAFKA_VERSION" ;;
generator) exec "${java[@]}" KafkaGenerator 127.0.0.1:9191,127.0.0.1:9192,127.0.0.1:9193 2>"$D/generator.out" ;;
esac
