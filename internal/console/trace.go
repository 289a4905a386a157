package console

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// trace asks what has happened to a message.
func (v *visit) trace(id cmq.MsgID) (t *cmq.Trace, err error) {
	err = v.call(access.TraceMessage, "", func(ctx context.Context, all access.Target) error {
		t, err = v.config.Backend.Trace(ctx, all, id)
		return err
	})
	return t, err
}

func (v *visit) tracePage() error {
	id, ok := parseID(v.value("id"))
	if !ok {
		if v.Commands = []string{"cmq trace ID"}; v.value("id") != "" {
			v.Bad = v.t("bad.id")
		}
		return v.page("trace", v.t("menu.trace"), nil)
	}
	t, err := v.trace(id)
	if err != nil {
		return err
	}
	v.Commands, v.Curl = []string{fmt.Sprint("cmq trace ", id)}, v.curl(access.TraceMessage, fmt.Sprint("msgId=", id))
	return v.page("trace", v.t("title.message", id), &struct {
		ID    cmq.MsgID
		Trace *cmq.Trace
	}{id, t})
}
