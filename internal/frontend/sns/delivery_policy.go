package sns

import (
	"cmp"
	"mime"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// subscriptionDeliveryJSON is the attribute DeliveryPolicy of a subscription. SNS has deprecated sicklyRetryPolicy and guaranteed, but
// still shows them. They have no effect.
type subscriptionDeliveryJSON struct {
	Retry      *retryJSON    `json:"healthyRetryPolicy"`
	Sickly     *retryJSON    `json:"sicklyRetryPolicy"`
	Throttle   *throttleJSON `json:"throttlePolicy"`
	Request    *requestJSON  `json:"requestPolicy"`
	Guaranteed bool          `json:"guaranteed"`
}

// topicDeliveryJSON is the attribute DeliveryPolicy of a topic.
type topicDeliveryJSON struct {
	HTTP struct {
		Retry            *retryJSON    `json:"defaultHealthyRetryPolicy,omitempty"`
		Sickly           *retryJSON    `json:"defaultSicklyRetryPolicy,omitempty"`
		DisableOverrides bool          `json:"disableSubscriptionOverrides"`
		Throttle         *throttleJSON `json:"defaultThrottlePolicy,omitempty"`
		Request          *requestJSON  `json:"defaultRequestPolicy,omitempty"`
	} `json:"http"`
}

type retryJSON struct {
	MinDelay        *int   `json:"minDelayTarget"`
	MaxDelay        *int   `json:"maxDelayTarget"`
	Retries         *int   `json:"numRetries"`
	MaxDelayRetries int    `json:"numMaxDelayRetries"`
	NoDelayRetries  int    `json:"numNoDelayRetries"`
	MinDelayRetries int    `json:"numMinDelayRetries"`
	Function        string `json:"backoffFunction"`
}

type throttleJSON struct {
	Rate *int `json:"maxReceivesPerSecond"`
}

type requestJSON struct {
	ContentType string `json:"headerContentType"`
}

// The defaults and limits of SNS.
const (
	defaultRetries      = 3
	defaultDelaySeconds = 20
	defaultContentType  = "text/plain; charset=UTF-8"
	maxRetries          = 100
	maxRetrySeconds     = 3600 // of one delay, and of all delays together
	maxContentType      = 128
)

// backoffFunctions has the names of the values of api.BackoffCurve.
var backoffFunctions = []string{"linear", "arithmetic", "geometric", "exponential"}

// decodeDeliveryPolicy reads the JSON text of a policy. An empty text leaves into unchanged.
func decodeDeliveryPolicy(text string, into any) error {
	if err := checkText(deliveryAttribute, text, maxValueBytes); err != nil {
		return err
	}
	if text != "" && !awscall.DecodeStrictly(text, into) {
		return invalid(deliveryAttribute, "The value must be a JSON object with only the members that SNS defines, and whole numbers as their values.")
	}
	return nil
}

func parseSubscriptionDeliveryPolicy(text string) (api.DeliveryPolicy, error) {
	var given subscriptionDeliveryJSON
	if err := decodeDeliveryPolicy(text, &given); err != nil {
		return api.DeliveryPolicy{}, err
	}
	return readDeliveryPolicy(given.Retry, given.Throttle, given.Request)
}

func parseTopicDeliveryPolicy(text string) (api.TopicDeliveryPolicy, error) {
	var given topicDeliveryJSON
	if err := decodeDeliveryPolicy(text, &given); err != nil {
		return api.TopicDeliveryPolicy{}, err
	}
	policy, err := readDeliveryPolicy(given.HTTP.Retry, given.HTTP.Throttle, given.HTTP.Request)
	return api.TopicDeliveryPolicy{Default: policy, DisableOverrides: given.HTTP.DisableOverrides}, err
}

// readDeliveryPolicy validates the parts of a policy. A part that is nil was not given.
func readDeliveryPolicy(retry *retryJSON, throttle *throttleJSON, request *requestJSON) (p api.DeliveryPolicy, err error) {
	if throttle != nil && throttle.Rate != nil {
		if allowed := api.DefaultLimits().PushRate.Max; *throttle.Rate < 1 || int64(*throttle.Rate) > allowed {
			return p, invalid(deliveryAttribute, "maxReceivesPerSecond must be from 1 to %d.", allowed)
		}
		p.Rate = *throttle.Rate
	}
	if request != nil && request.ContentType != "" {
		if !validContentType(request.ContentType) {
			return p, invalid(deliveryAttribute, "headerContentType must be a media type such as application/json, with at most %d bytes.", maxContentType)
		}
		p.ContentType = request.ContentType
	}
	if retry != nil {
		p.Retry, err = retry.read()
	}
	return p, err
}

func validContentType(text string) bool {
	mediaType, _, err := mime.ParseMediaType(text)
	return err == nil && strings.Contains(mediaType, "/") && len(text) <= maxContentType && !strings.ContainsFunc(text, unicode.IsControl)
}

func (r *retryJSON) read() (api.RetryPolicy, error) {
	retries := *cmp.Or(r.Retries, new(defaultRetries))
	minDelay, maxDelay := *cmp.Or(r.MinDelay, new(defaultDelaySeconds)), *cmp.Or(r.MaxDelay, new(defaultDelaySeconds))
	curve := slices.Index(backoffFunctions, strings.ToLower(cmp.Or(r.Function, "linear")))
	phases := []int{r.NoDelayRetries, r.MinDelayRetries, r.MaxDelayRetries}
	var problem *awscall.Error
	switch {
	case retries < 0 || retries > maxRetries:
		problem = invalid(deliveryAttribute, "numRetries must be from 0 to %d.", maxRetries)
	case minDelay < 1 || minDelay > maxDelay || maxDelay > maxRetrySeconds:
		problem = invalid(deliveryAttribute, "minDelayTarget and maxDelayTarget must be from 1 to %d, and minDelayTarget must not be the larger.", maxRetrySeconds)
	case slices.Min(phases) < 0 || slices.Max(phases) > retries || phases[0]+phases[1]+phases[2] > retries:
		problem = invalid(deliveryAttribute, "numNoDelayRetries, numMinDelayRetries and numMaxDelayRetries must not be negative, and their sum must not exceed numRetries.")
	case curve < 0:
		problem = invalid(deliveryAttribute, "backoffFunction must be one of %s.", strings.Join(backoffFunctions, ", "))
	}
	if problem != nil {
		return api.RetryPolicy{}, problem
	}
	p := api.RetryPolicy{
		Retries: retries, NoDelayRetries: r.NoDelayRetries, MinDelayRetries: r.MinDelayRetries, MaxDelayRetries: r.MaxDelayRetries,
		MinDelay: time.Duration(minDelay) * time.Second, MaxDelay: time.Duration(maxDelay) * time.Second, Curve: api.BackoffCurve(curve),
	}
	if total := leastTotalDelay(p); total > maxRetrySeconds*time.Second {
		return p, invalid(deliveryAttribute, "The delays of all retries add up to at least %.0f seconds. At most %d are allowed.", total.Seconds(), maxRetrySeconds)
	}
	return p, nil
}

// leastTotalDelay returns a lower bound for the sum of a policy's delays. SNS does not publish its curves, and cmq must not refuse a
// policy that SNS accepts. So the rising delays count as the minimum, unless they rise linearly.
func leastTotalDelay(p api.RetryPolicy) time.Duration {
	rising, average := p.Retries-p.NoDelayRetries-p.MinDelayRetries-p.MaxDelayRetries, p.MinDelay
	if p.Curve == api.LinearBackoff && rising > 1 {
		average = (p.MinDelay + p.MaxDelay) / 2
	}
	return time.Duration(p.MinDelayRetries)*p.MinDelay + time.Duration(rising)*average + time.Duration(p.MaxDelayRetries)*p.MaxDelay
}

// addDefaults sets the members that were not given. r may be nil.
func (r *retryJSON) addDefaults() {
	if r != nil {
		r.MinDelay, r.MaxDelay = cmp.Or(r.MinDelay, new(defaultDelaySeconds)), cmp.Or(r.MaxDelay, new(defaultDelaySeconds))
		r.Retries, r.Function = cmp.Or(r.Retries, new(defaultRetries)), cmp.Or(r.Function, backoffFunctions[api.LinearBackoff])
	}
}

// WithSubscriptionDefaults completes each part that the DeliveryPolicy of a subscription has, so that two policies can
// be compared. Clients get the text that they set, because Terraform treats an added member as a change.
func WithSubscriptionDefaults(text string) string {
	var policy subscriptionDeliveryJSON
	if !awscall.DecodeStrictly(text, &policy) {
		return text
	}
	policy.Retry.addDefaults()
	policy.Sickly.addDefaults()
	return string(api.Payload(policy))
}

// WithTopicDefaults is WithSubscriptionDefaults for a topic.
func WithTopicDefaults(text string) string {
	var policy topicDeliveryJSON
	if !awscall.DecodeStrictly(text, &policy) {
		return text
	}
	policy.HTTP.Retry.addDefaults()
	policy.HTTP.Sickly.addDefaults()
	return string(api.Payload(policy))
}

// showDeliveryPolicy converts a policy to its JSON form, with the defaults filled in.
func showDeliveryPolicy(p api.DeliveryPolicy) subscriptionDeliveryJSON {
	r := cmp.Or(p.Retry, api.RetryPolicy{Retries: defaultRetries, MinDelay: defaultDelaySeconds * time.Second, MaxDelay: defaultDelaySeconds * time.Second})
	shown := subscriptionDeliveryJSON{
		Retry: &retryJSON{
			MinDelay: new(int(r.MinDelay / time.Second)), MaxDelay: new(int(r.MaxDelay / time.Second)), Retries: &r.Retries,
			MaxDelayRetries: r.MaxDelayRetries, NoDelayRetries: r.NoDelayRetries, MinDelayRetries: r.MinDelayRetries, Function: backoffFunctions[r.Curve],
		},
		Request: &requestJSON{cmp.Or(p.ContentType, defaultContentType)},
	}
	if p.Rate != 0 {
		shown.Throttle = &throttleJSON{&p.Rate}
	}
	return shown
}

// showTopicDeliveryPolicy returns the attribute EffectiveDeliveryPolicy of a topic.
func showTopicDeliveryPolicy(p api.TopicDeliveryPolicy) string {
	var shown topicDeliveryJSON
	parts := showDeliveryPolicy(p.Default)
	shown.HTTP.Retry, shown.HTTP.Throttle, shown.HTTP.Request = parts.Retry, parts.Throttle, parts.Request
	shown.HTTP.DisableOverrides = p.DisableOverrides
	return string(api.Payload(shown))
}
