package auth

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// set replaces a header. A line feed separates the values of a repeated header.
func (h *Headers) set(name, values string) {
	*h = slices.DeleteFunc(*h, func(p Param) bool { return strings.EqualFold(string(p.Name), name) })
	for value := range strings.Lines(values) {
		*h = append(*h, Param{[]byte(name), []byte(strings.TrimSpace(value))})
	}
}

func headersOf(values map[string]string) (h Headers) {
	for name, value := range values {
		h.set(name, value)
	}
	return h
}

type singleKey api.AccessKey

func (k *singleKey) Key(id string) (*api.AccessKey, bool) { return (*api.AccessKey)(k), id == k.ID }

var newYear = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// signedExample is a request whose signature was computed by another implementation.
func signedExample() *SigV4Request {
	return &SigV4Request{Method: "POST", Host: "127.0.0.1:7670", Path: "/", Body: []byte(`{"QueueName":"orders"}`), Headers: headersOf(map[string]string{
		"Content-Type": "application/x-amz-json-1.0", "x-amz-date": "20260101T000000Z", "x-amz-target": "AmazonSQS.GetQueueUrl",
		"authorization": "AWS4-HMAC-SHA256 Credential=AKIDtest/20260101/us-east-1/sqs/aws4_request, SignedHeaders=content-type;host;x-amz-date;x-amz-target, " +
			"Signature=1d35e0b721c6d8eb673ea7704020dce3f9612134b9d645d0932aae3d4e6fd390",
	})}
}

func sigV4Verifier(now time.Time) *Verifier {
	return NewVerifier(Config{
		Keys:   &singleKey{ID: "AKIDtest", Secret: "0123456789abcdef", Owner: "1", Enabled: true},
		Window: 15 * time.Minute, Clock: func() time.Time { return now }, Aliases: []string{"127.0.0.1:7670"},
	})
}

func TestSigV4(t *testing.T) {
	type change func(*SigV4Request)
	header := func(name, value string) change {
		return func(r *SigV4Request) { r.Headers.set(name, value) }
	}
	replace := func(old, text string) change {
		return func(r *SigV4Request) {
			r.Headers.set("authorization", strings.ReplaceAll(string(r.Headers.get("authorization")), old, text))
		}
	}
	for name, c := range map[string]struct {
		change change
		want   *api.Error
		cause  SigV4Cause
	}{
		"as signed":                 {change: func(*SigV4Request) {}},
		"no spaces after commas":    {change: replace(", ", ",")},
		"an unsigned header":        {change: header("user-agent", "x")},
		"a host that has an alias":  {change: func(r *SigV4Request) { r.Host = "node1" }},
		"dot segments in the path":  {change: func(r *SigV4Request) { r.Path = "//a/.." }},
		"another body":              {change: func(r *SigV4Request) { r.Body = []byte("{}") }, want: api.ErrSignature},
		"another path":              {change: func(r *SigV4Request) { r.Path = "/1/orders" }, want: api.ErrSignature},
		"another method":            {change: func(r *SigV4Request) { r.Method = "GET" }, want: api.ErrSignature},
		"an added query":            {change: func(r *SigV4Request) { r.Query = []Param{{[]byte("a"), nil}} }, want: api.ErrSignature},
		"another action":            {change: header("x-amz-target", "AmazonSQS.DeleteQueue"), want: api.ErrSignature},
		"a second action":           {change: header("x-amz-target", "AmazonSQS.GetQueueUrl\nAmazonSQS.DeleteQueue"), want: api.ErrSignature},
		"another region":            {change: replace("us-east-1", "eu-west-1"), want: api.ErrSignature},
		"an unknown key":            {change: replace("AKIDtest", "AKIDother"), want: api.ErrKeyUnknown},
		"no signature":              {change: header("authorization", ""), cause: SignatureMissing},
		"version 4a":                {change: replace("HMAC", "ECDSA-P256"), cause: SignatureMalformed},
		"a repeated name":           {change: replace(";host", ";host;host"), cause: SignatureMalformed},
		"an unsigned host":          {change: replace(";host", ""), cause: SignatureMalformed},
		"an unsigned action":        {change: replace(";x-amz-target", ""), cause: SignatureMalformed},
		"an unsigned body":          {change: header("x-amz-content-sha256", "UNSIGNED-PAYLOAD"), cause: SignatureMalformed},
		"a colon in the region":     {change: replace("us-east-1", "us:1"), cause: SignatureMalformed},
		"another day in the scope":  {change: replace("/20260101/", "/20260102/"), cause: SignatureMalformed},
		"no date":                   {change: header("x-amz-date", ""), cause: SignatureMalformed},
		"a time outside the window": {change: header("x-amz-date", "20260101T001501Z"), cause: SignatureExpired},
	} {
		t.Run(name, func(t *testing.T) {
			v, r := sigV4Verifier(newYear), signedExample()
			_, _, err := v.VerifySigV4(r) // caches the signing key
			require.NoError(t, err)
			c.change(r)
			principal, scope, err := v.VerifySigV4(r)
			detail, _ := errors.AsType[*SigV4Error](err)
			switch {
			case c.cause != 0:
				require.NotNil(t, detail, err)
				require.Equal(t, c.cause, detail.Cause, err)
			case c.want != nil:
				require.Same(t, c.want, err)
			default:
				require.NoError(t, err)
				require.Equal(t, "1", principal.Account())
				require.Equal(t, Scope{"us-east-1", "sqs"}, scope)
			}
		})
	}
}

func TestSigV4CanonicalRequest(t *testing.T) {
	r := &SigV4Request{Method: "GET", Path: "/a%20b//./c/", Headers: headersOf(map[string]string{"X-a": "one   two\nthree"}), Query: []Param{
		{[]byte("b"), []byte("2")}, {[]byte("X-Amz-Signature"), []byte("x")}, {[]byte("b"), []byte("1 /+~é")}, {[]byte("a-b"), nil}, {[]byte("a"), nil},
	}}
	got := appendCanonicalRequest(nil, r, &sigV4{signedHeaders: "host;x-a", presigned: true}, "h:1", []byte{0xab})
	require.Equal(t, "GET\n/a%2520b/c/\na=&a-b=&b=1%20%2F%2B~%C3%A9&b=2\nhost:h:1\nx-a:one two,three\n\nhost;x-a\nab", string(got))
}

func TestPresignedURLLastsUntilItExpires(t *testing.T) {
	s := &sigV4{date: "20260101", time: newYear, timestamp: "20260101T000000Z", presigned: true, expires: 24 * time.Hour}
	require.NoError(t, sigV4Verifier(newYear.Add(24*time.Hour)).checkSigV4Time(s), "the clock skew does not limit it")
	require.ErrorContains(t, sigV4Verifier(newYear.Add(24*time.Hour+time.Second)).checkSigV4Time(s), "Signature expired")
	require.ErrorContains(t, sigV4Verifier(newYear.Add(-time.Hour)).checkSigV4Time(s), "Signature expired", "it is not valid before its date")
}

func TestPresignedURLNeedsALifetimeOfUpToAWeek(t *testing.T) {
	for _, expires := range []string{"0", "-1", "604801", "x"} {
		query := []Param{{[]byte("X-Amz-Algorithm"), []byte(SigV4Algorithm)}, {[]byte("X-Amz-Expires"), []byte(expires)}}
		_, err := parseSigV4(&SigV4Request{Query: query})
		require.ErrorContains(t, err, "X-Amz-Expires", expires)
	}
}

func FuzzSigV4(f *testing.F) {
	example := signedExample().Headers
	f.Add(string(example.get("authorization")), string(example.get("x-amz-date")), "/a/../b", "X-Amz-Expires", "60")
	f.Add("", "", "/", "X-Amz-Algorithm", SigV4Algorithm)
	v := sigV4Verifier(newYear)
	f.Fuzz(func(t *testing.T, authorization, date, path, name, value string) {
		r := &SigV4Request{
			Method: "GET", Host: "h", Path: path, Query: []Param{{[]byte(name), []byte(value)}},
			Headers: headersOf(map[string]string{"authorization": authorization, "x-amz-date": date}),
		}
		principal, _, err := v.VerifySigV4(r)
		require.Error(t, err)
		require.Nil(t, principal)
	})
}
