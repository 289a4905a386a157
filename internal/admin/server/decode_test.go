package server

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestWrongTypeNamesTheFieldAsTheRequestSpellsIt(t *testing.T) {
	for body, want := range map[string]string{
		`[]`:         "the body must be a JSON object",
		`{"do":1}`:   `"do" has a JSON number where a string is expected`,
		`{"Do":1}`:   `"Do" has a JSON number where a string is expected`,
		`{"name":1}`: `"name" has a JSON number where a string is expected`, // of an embedded struct
	} {
		assert.Equal(t, want, describeJSONError(json.Unmarshal([]byte(body), new(adminapi.PlacementChange))), body)
	}
}
