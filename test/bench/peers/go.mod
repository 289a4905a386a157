module github.com/opencmq/cmq/test/bench/peers

go 1.27.0

require (
	github.com/opencmq/cmq v0.0.0
	github.com/rabbitmq/amqp091-go v1.17.0
)

require github.com/HdrHistogram/hdrhistogram-go v1.4.0 // indirect

replace github.com/opencmq/cmq => ../../..
