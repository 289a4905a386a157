package sns

import (
	"cmp"
	"maps"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// ReadTopicAttributes implements frontend.AWSRules.TopicAttributes.
func ReadTopicAttributes(s *api.TopicSettings, fifo bool) error {
	values := s.SNS.Stored.Values()
	effective := make(map[string]string)
	for name, text := range values {
		effective[name] = cmp.Or(text, topicDefaults[name])
	}
	change, err := readTopicAttributes(effective, fifo)
	if err != nil {
		return err
	}
	stored := cmp.Or(change.SNS.Stored, new(api.MapChange)).Values()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if text, isStored := stored[name]; !isStored || (name == archiveAttribute && text != "") {
			return invalid(name, "The topic has a setting of its own for this attribute.")
		}
		if values[name] == "" {
			stored[name] = ""
		}
	}
	change.SNS.Tags, change.SNS.Stored = s.SNS.Tags, awscall.ChangeOfAttributes(stored)
	s.SNS = change.SNS
	return nil
}

// ReadSubscriptionAttributes implements frontend.AWSRules.SubscriptionAttributes. The attributes with the ARN of a queue only choose how
// SNS clients see that queue.
func ReadSubscriptionAttributes(s *api.SubscriptionSettings, changed *api.Subscription) (err error) {
	values := s.SNS.Stored.Values()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		var redrive redrivePolicy
		switch text := values[name]; {
		case name == deliveryAttribute:
			s.SNS.Delivery, err = readSubscriptionDeliveryPolicy(text, changed)
		case name == certificateHostAttribute:
			err = checkCertificateHost(text, changed)
		case name != redriveAttribute && name != endpointAttribute:
			err = invalid("AttributeName", "%s is not among CmqSigningCertHost, DeliveryPolicy, RedrivePolicy and Endpoint.",
				awswire.Quote(name))
		case text == "":
		case name == endpointAttribute && (changed.Protocol != api.ProtocolQueue || !isARNOf(text, changed.Endpoint)):
			err = invalid(name, "The value must be the ARN of the subscription's queue.")
		case name == redriveAttribute && (!awscall.DecodeStrictly(text, &redrive) || !isARNOf(redrive.Target, changed.Push.DeadLetterName)):
			err = invalid(name, "deadLetterTargetArn must be the ARN of the subscription's dead-letter queue.")
		}
		if err = cmp.Or(err, checkText(name, values[name], maxValueBytes)); err != nil {
			return err
		}
	}
	s.SNS.Stored = awscall.ChangeOfAttributes(values)
	return nil
}

func isARNOf(arn, queue string) bool {
	_, name, ok := api.ParseARN(arn, "sqs")
	return ok && name == queue
}
