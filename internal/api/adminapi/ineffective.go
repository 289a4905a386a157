package adminapi

// IneffectiveSettings describes the values of queues and subscriptions that have no effect.
type IneffectiveSettings struct {
	Count int                  `json:"count"`
	First []IneffectiveSetting `json:"first"` // at most 100
}

// IneffectiveSetting is one value without effect.
type IneffectiveSetting struct {
	Account string `json:"account"`
	Topic   string `json:"topic,omitempty"` // of a subscription
	Name    string `json:"name"`            // of the queue or the subscription
	Flag    string `json:"flag"`            // the setting's name on the command line
	Cause   string `json:"cause"`
	Reset   string `json:"reset,omitempty"` // the value of the flag that removes it; tags have none
}
