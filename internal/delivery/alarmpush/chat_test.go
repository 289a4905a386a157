package alarmpush

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
)

// The notifier gives up a notification only after refusals, so a rate limit must be a failure that is not a refusal.
func TestChatRateLimitIsNotARefusal(t *testing.T) {
	for _, row := range []struct {
		kind    api.ChannelKind
		status  int
		answer  string
		refused bool
	}{
		{api.ChannelDingTalk, 200, `{"errcode":130101,"errmsg":"x"}`, false},
		{api.ChannelDingTalk, 200, `{"errcode":"410100","errmsg":"x"}`, false},
		{api.ChannelDingTalk, 200, `{"errcode":660026,"errmsg":"x"}`, false},
		{api.ChannelDingTalk, 200, `{"errcode":1234,"errmsg":"发送速度太快而限流"}`, false},
		{api.ChannelDingTalk, 200, `{"status":1111,"wait":5}`, false},
		{api.ChannelWeCom, 200, `{"errcode":45009,"errmsg":"x"}`, false},
		{api.ChannelWeCom, 200, `{"errcode":-1,"errmsg":"x"}`, false},
		{api.ChannelLark, 200, `{"code":11232,"msg":"x"}`, false},
		{api.ChannelLark, 200, `{"code":9499,"msg":"Too many request"}`, false},
		{api.ChannelLark, 400, `{"code":99991400,"msg":"x"}`, false},
		{api.ChannelLark, 503, `{"code":19001,"msg":"x"}`, false},
		{api.ChannelSlack, 429, `rate_limited`, false},

		{api.ChannelDingTalk, 200, `{"errcode":310000,"errmsg":"keywords not in content"}`, true},
		{api.ChannelWeCom, 200, `{"errcode":40058,"errmsg":"text.content exceed max length 2048"}`, true},
		{api.ChannelLark, 200, `{"code":9499,"msg":"Bad Request"}`, true},
		{api.ChannelLark, 400, `{"code":9499,"msg":"Bad Request"}`, true},
		{api.ChannelSlack, 400, `invalid_payload`, true},
	} {
		s, address := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(row.status)
			io.WriteString(w, row.answer)
		})
		var f *notify.Failure
		if assert.ErrorAs(t, s.Send(t.Context(), &notify.Destination{Kind: row.kind, Address: address}, notification(1)), &f, row.answer) {
			assert.Equal(t, row.refused, f.Refused, row.answer)
		}
	}
}

func TestChatSuccessInEachForm(t *testing.T) {
	for _, answer := range []string{`{"errcode":0,"errmsg":"ok"}`, `{"errcode":"0"}`, `{"code":0,"data":{}}`, `{"StatusCode":0,"StatusMessage":"success"}`} {
		_, err := send(t, notify.Destination{Kind: api.ChannelLark}, notification(1), answer)
		require.NoError(t, err, answer)
	}
}
