// Package terms has the words that the command line uses for metrics, sort keys and message states whose names in the API are not the
// standard terms. Flags and tables use the terms, and so do the commands that the console suggests. JSON and CSV keep the API's names.
package terms

// renamed has pairs of an API name and its term.
func renamed() [][2]string {
	return [][2]string{{"active", "ready"}, {"locked", "in-flight"}, {"dead", "dead-lettered"}, {"out", "deleted"}}
}

// Of returns the term for the API's name of a metric, a sort key or a message state.
func Of(name string) string {
	for _, pair := range renamed() {
		if pair[0] == name {
			return pair[1]
		}
	}
	return name
}

// MetricName returns the API's name of a metric or a sort key. It returns any text but a term unchanged.
func MetricName(term string) string {
	for _, pair := range renamed() {
		if pair[1] == term {
			return pair[0]
		}
	}
	return term
}
