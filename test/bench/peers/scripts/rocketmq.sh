#!/usr/bin/env bash
# rocketmq.sh start | wipe | version | generator
# RocketMQ on 127.0.0.1: a name server on 9876, a master on 10911, and slaves on 10921 and 10931.
set -euo pipefail
. "$(dirname "$0")/env.sh"
D=$CLUSTERS/rocketmq
export ROCKETMQ_HOME=$D
# RocketMQ's start script gives a broker 8 GB, which three brokers on one machine would take from the page cache.
java=(java -cp "$ROCKETMQ/lib/*:$ROCKETMQ/classes" -Xmx2g -XX:+UseG1GC "-Duser.home=$D" "${JAVA_FLAGS[@]}"
  --add-opens=java.base/{java.nio,sun.nio.ch,jdk.internal.ref}=ALL-UNNAMED)

# launch NAME CLASS starts a server with the settings on the standard input.
launch() {
  cat >"$D/$1.properties"
  "${java[@]}" "-Duser.home=$D/$1" "org.apache.rocketmq.$2" -c "$D/$1.properties" >"$D/$1.out" 2>&1 </dev/null &
  echo $! >"$D/pids/$1.pid"
}

booted() { await "$D/pids/$1.pid" "$D/$1.out" grep -qs 'boot success' "$D/$1.out"; }

# broker NUMBER ROLE
broker() {
  launch "n$1" broker.BrokerStartup <<C
brokerName=bench
brokerId=$(($1 - 1))
namesrvAddr=127.0.0.1:9876
bindAddress=127.0.0.1
brokerIP1=127.0.0.1
brokerIP2=127.0.0.1
listenPort=109${1}1
haListenPort=109${1}2
autoCreateTopicEnable=false
# A send waits for the master's sync and for one slave. Without inSyncReplicas, SYNC_MASTER waits for no slave.
brokerRole=$2
flushDiskType=SYNC_FLUSH
totalReplicas=3
inSyncReplicas=2
# A send that has waited for 200 ms is not refused, and a pull may be as large as the other systems' receives.
brokerFastFailureEnable=false
maxTransferCountOnMessageInMemory=250
# No message is delayed, and flushing the empty timer wheel would count as processor time.
timerWheelEnable=false
C
}

case $1 in
start)
  [ "$(ip -o link show up | wc -l)" = 1 ] ||
    die "RocketMQ's replication port listens on all interfaces; use speed.sh, whose network has only loopback"
  mkdir -p "$D/pids"
  launch names namesrv.NamesrvStartup <<<$'bindAddress=127.0.0.1\nlistenPort=9876'
  booted names
  broker 1 SYNC_MASTER
  for i in 2 3; do broker $i SLAVE; done
  for i in 1 2 3; do booted n$i; done
  ;;
wipe) stop_pids "$D/pids" KILL; rm -rf "$D" ;;
version) echo "$ROCKETMQ_VERSION" ;;
generator) exec "${java[@]}" RocketMQGenerator 127.0.0.1:9876,127.0.0.1:10911 2>"$D/generator.out" ;;
esac
