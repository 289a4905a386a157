package messagecmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/opencmq/cmq/client"
)

// noteLiteralPath warns about a --json-path such as 'order == 17'. The filter is not corrected, because a name may end with
// a space, and a value may begin with a space or with '='.
func (p *peekOptions) noteLiteralPath(w io.Writer) {
	if p.JSONValue == nil {
		return
	}
	if strings.HasSuffix(p.JSONPath, " ") || strings.IndexAny(*p.JSONValue, " =") == 0 {
		fmt.Fprintf(w, "--json-path looks for the value %q at %q; if you did not mean that, write one = without spaces\n",
			*p.JSONValue, p.JSONPath)
	}
}

// explainNoMatch prints the likely reasons why a search of the whole queue has found nothing.
func (p *peekOptions) explainNoMatch(ctx context.Context, w io.Writer, q *client.Queue) {
	p.noteLiteralPath(w)
	if strings.Contains(p.Word, `":`) {
		fmt.Fprintln(w, "--search also compares spaces; to find a value in JSON, use --json-path, as in: --json-path order.id=17")
	}
	at, err := q.Attributes(ctx) // the note is optional
	if err == nil && at.DeadLetter != nil && at.DeadLetter.Queue != "" {
		fmt.Fprintf(w, "the dead letters of %s are in the queue %s, which was not searched\n", q.Name(), at.DeadLetter.Queue)
	}
}
