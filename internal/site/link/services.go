package link

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Call calls a service at any node of the other site, and waits for the response. api.ErrSiteDown means that the call was not
// delivered, and api.ErrUnknownOutcome that its response was lost. An *api.Error of the service is returned unchanged.
func (l *Link) Call(ctx context.Context, s Service, payload []byte) ([]byte, error) {
	if s.servesOperators() {
		return l.callExpiring(ctx, s, payload)
	}
	return api.Await(ctx, func(done func([]byte, error)) api.Pending { return l.Start(s, payload, time.Time{}, done, nil) })
}

// CallJSON is Call for a service whose requests and responses are JSON.
func CallJSON[Response any](ctx context.Context, l *Link, s Service, request any) (*Response, error) {
	payload, err := json.Marshal(request)
	if err == nil {
		payload, err = l.Call(ctx, s, payload)
	}
	if err != nil {
		return nil, err
	}
	response := new(Response)
	return response, json.Unmarshal(payload, response)
}

// RecordChange is api.RecordStep for a call that takes several steps at the other site. An error without a reason
// says nothing about the earlier steps.
func RecordChange(ctx context.Context, err error) {
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Reason == "" {
		err = api.ErrUnknownOutcome
	}
	if f, ok := errors.AsType[*failure](err); ok && f.effectInferred {
		err = api.ErrUnknownOutcome
	}
	api.RecordStep(ctx, err)
}

// Blocking returns a Handler that runs each call in its own goroutine, so that serve may block. The context ends when the caller
// cancels.
func Blocking(serve func(ctx context.Context, payload []byte) ([]byte, error)) Handler {
	return func(payload []byte, expires time.Time, reply func([]byte, error) bool) api.Pending {
		return api.Background(
			func(ctx context.Context) ([]byte, error) {
				return serve(context.WithValue(ctx, expiryKey{}, expires), payload)
			},
			func(response []byte, err error) { reply(response, err) })
	}
}

// BlockingJSON is Blocking for a service whose requests and responses are JSON.
func BlockingJSON[Request, Response any](serve func(context.Context, *Request) (*Response, error)) Handler {
	return Blocking(func(ctx context.Context, payload []byte) ([]byte, error) {
		var request Request
		if err := json.Unmarshal(payload, &request); err != nil {
			return nil, err
		}
		response, err := serve(ctx, &request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(response)
	})
}
