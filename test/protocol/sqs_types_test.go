package protocol

import (
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
)

// This file has the members of SQS's responses. It does not use the server's own types, so that a renamed member fails a test.

type sendResult struct {
	MessageID                    string `json:"MessageId"`
	MD5OfMessageBody             string
	MD5OfMessageAttributes       string
	MD5OfMessageSystemAttributes string
	SequenceNumber               string
}

type receiveResult struct{ Messages []receivedMessage }

type receivedMessage struct {
	MessageID              string `json:"MessageId"`
	ReceiptHandle          string
	MD5OfBody              string
	Body                   string
	Attributes             map[string]string
	MD5OfMessageAttributes string
	MessageAttributes      messageAttributes
}

type task struct {
	TaskHandle                        string
	Status                            string
	SourceArn                         string
	DestinationArn                    string
	MaxNumberOfMessagesPerSecond      int64
	ApproximateNumberOfMessagesMoved  int64
	ApproximateNumberOfMessagesToMove int64
	FailureReason                     string
	StartedTimestamp                  int64
}

type messageAttributes map[string]struct {
	StringValue string
	BinaryValue []byte
	DataType    string
}

// digest returns the MD5 digest that SDKs compute from the attributes.
func (all messageAttributes) digest() string {
	var data []byte
	add := func(text string) { data = append(binary.BigEndian.AppendUint32(data, uint32(len(text))), text...) }
	for _, name := range slices.Sorted(maps.Keys(all)) {
		value := all[name]
		add(name)
		add(value.DataType)
		if len(value.BinaryValue) > 0 {
			data = append(data, 2)
			add(string(value.BinaryValue))
		} else {
			data = append(data, 1)
			add(value.StringValue)
		}
	}
	return md5Hex(data)
}

func md5Hex(data []byte) string { return fmt.Sprintf("%x", md5.Sum(data)) }
