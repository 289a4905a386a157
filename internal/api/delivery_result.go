package api

import "time"

// DeliveryTestResult is the outcome of a TestDelivery. It has only information that the subscription's owner may see, and no
// credentials.
type DeliveryTestResult struct {
	Accepted bool          `json:"Taken"`
	Reason   string        // a word or two on why the message was not accepted; empty if it was
	Status   int           // the HTTP status; 0 if there was no HTTP response
	Sent     string        // the request with its headers, as far as the owner may see it; empty if nothing was sent
	Took     time.Duration // time until the response
	Advice   string        // what the owner can do; empty if the message was accepted

	Response         string `json:",omitempty"` // as in PushAttempt
	ResponseWithheld bool   `json:",omitempty"` // the error response had a body, but came from a private address
}
