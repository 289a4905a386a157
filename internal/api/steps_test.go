package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEffectIsUnknownUnlessStated(t *testing.T) {
	for want, errs := range map[Effect][]error{
		EffectNone: {
			ErrHeapFull, ErrQueueNameBusy, ErrSiteDown, ErrOtherSite, ErrMoved, ErrSealed, ErrMustCopy, ErrBusy, ErrDropped,
			ErrExpired, ErrStopping, ErrNoContact, &NotLeaderError{}, &SizeError{}, fmt.Errorf("%w: %w", ErrBusy, io.EOF),
		},
		EffectPartial: {ErrPartial, ErrDeletePart, ErrConfirmPart, fmt.Errorf("x: %w", AfterChange(ErrBusy))},
		EffectUnknown: {
			io.EOF, &Error{Code: 4000}, ErrInternal, ErrSession, ErrRequestOld, ErrConfirm, context.Canceled,
			errors.Join(ErrMoved, ErrUnknownOutcome), errors.Join(context.DeadlineExceeded, ErrBusy),
		},
	} {
		for _, err := range errs {
			require.Equal(t, want, EffectOf(err), "%v", err)
		}
	}
}

func TestEarlierStepsHideARefusal(t *testing.T) {
	for _, row := range []struct {
		earlier []error
		want    Effect
	}{
		{nil, EffectNone},
		{[]error{ErrBusy, ErrMoved}, EffectNone},
		{[]error{io.EOF, ErrBusy}, EffectUnknown},
		{[]error{nil, io.EOF}, EffectPartial},
		{[]error{ErrPartial}, EffectPartial},
	} {
		ctx, failure := Track(t.Context())
		for _, err := range row.earlier {
			RecordStep(ctx, err)
		}
		err := failure(ErrHeapFull)
		require.Equal(t, row.want, EffectOf(err), "%v", row.earlier)
		require.Equal(t, row.want == EffectNone, errors.As(err, new(*Error)))
		require.Equal(t, row.want != EffectNone, errors.Is(err, ErrUnknownOutcome))
		require.ErrorContains(t, err, ErrHeapFull.Text)
		require.Equal(t, err, failure(err))
		require.ErrorIs(t, failure(context.Canceled), context.Canceled)
		require.NoError(t, failure(nil))
	}
}
