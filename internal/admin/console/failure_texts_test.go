package console

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/opencmq/cmq/internal/api"
)

func TestFormThatMeetsAnOutageSaysWhetherItActed(t *testing.T) {
	for _, row := range []struct {
		err     error
		changed bool
		want    string
	}{
		{fmt.Errorf("set 0: no leader found: %w", api.ErrNoContact), false,
			"This node cannot reach a majority of the nodes that store the data. Nothing was sent or changed."},
		{fmt.Errorf("set 1: %w", context.DeadlineExceeded), true, "The cluster did not answer in time. " +
			"The action may or may not have taken effect, so check before you repeat it."},
		{errors.New("Enter a name."), false, "Enter a name."},
		{api.ErrQueueNotExist, false, "there is no such queue"},
	} {
		v := &pageRequest{
			Console: &Console{config: Config{Logger: slog.New(slog.DiscardHandler)}}, catalog: languages()[0],
			r: httptest.NewRequest(http.MethodPost, "/", nil),
		}
		v.mayHaveChanged.Store(row.changed)
		assert.Equal(t, row.want, v.failureText(row.err))
	}
}
