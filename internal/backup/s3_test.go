package backup

import (
	"encoding/xml"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestSignaturesAreThoseOfAmazon's examples for Signature Version 4 in S3.
func TestSignaturesAreThoseOfAmazon(t *testing.T) {
	s := &S3{ID: "AKIAIOSFODNN7EXAMPLE", Key: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"}
	at := time.Date(2013, 5, 24, 0, 0, 0, 0, time.UTC)
	for query, want := range map[string]string{
		"lifecycle=":          "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543",
		"max-keys=2&prefix=J": "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7",
	} {
		req, err := http.NewRequest(http.MethodGet, "https://examplebucket.s3.amazonaws.com/?"+query, nil)
		require.NoError(t, err)
		s.sign(req, nil, at)
		require.Contains(t, req.Header.Get("Authorization"), "Signature="+want)
	}
}

// bucket is a service with one bucket, which lists two objects at a time.
type bucket struct {
	name, id, key string
	mu            sync.Mutex
	objects       map[string][]byte
	busy          int // so many requests are not answered
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	data, _ := io.ReadAll(r.Body)
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message></Error>", code)
	}
	at, err := time.Parse("20060102T150405Z", r.Header.Get("x-amz-date"))
	again := r.Clone(r.Context())
	again.URL.Host = r.Host
	(&S3{ID: b.id, Key: b.key}).sign(again, data, at)
	name, found := strings.CutPrefix(r.URL.Path, "/"+b.name)
	name = strings.TrimPrefix(name, "/")
	switch {
	case b.busy > 0:
		b.busy--
		refuse(http.StatusServiceUnavailable, "SlowDown")
	case err != nil || again.Header.Get("Authorization") != r.Header.Get("Authorization"):
		refuse(http.StatusForbidden, "SignatureDoesNotMatch")
	case !found:
		refuse(http.StatusNotFound, "NoSuchBucket")
	case r.Method == http.MethodPut:
		b.objects[name] = data
	case r.Method == http.MethodDelete:
		delete(b.objects, name)
	case name == "":
		b.list(w, r.URL.Query().Get("prefix"), r.URL.Query().Get("continuation-token"))
	case b.objects[name] == nil:
		refuse(http.StatusNotFound, "NoSuchKey")
	default:
		_, _ = w.Write(b.objects[name])
	}
}

func (b *bucket) list(w io.Writer, prefix, after string) {
	var names []string
	for name := range b.objects {
		if strings.HasPrefix(name, prefix) && name > after {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	type key struct{ Key string }
	page := struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		Contents              []key
		IsTruncated           bool
		NextContinuationToken string
	}{IsTruncated: len(names) > 2}
	for _, name := range names[:min(2, len(names))] {
		page.Contents = append(page.Contents, key{name})
		page.NextContinuationToken = name
	}
	_ = xml.NewEncoder(w).Encode(page)
}

func TestBucketIsAPlace(t *testing.T) {
	b := &bucket{name: "backups", id: "AKID", key: "secret", objects: map[string][]byte{"other/set-x": nil}}
	server := httptest.NewServer(b)
	defer server.Close()
	ctx := t.Context()
	s := S3{Endpoint: server.URL, Bucket: "backups", Prefix: "cmq/a b", ID: "AKID", Key: "secret"}
	for i := range 5 {
		require.NoError(t, s.Put(ctx, fmt.Sprint("set-001/", i), []byte{byte(i)}))
	}
	require.Contains(t, b.objects, "cmq/a b/set-001/3")
	b.busy = 2
	data, err := s.Get(ctx, "set-001/3")
	require.NoError(t, err)
	require.Equal(t, []byte{3}, data)
	require.NoError(t, s.Remove(ctx, "set-001/0"))
	_, err = s.Get(ctx, "set-001/0")
	require.ErrorIs(t, err, fs.ErrNotExist)
	names, err := s.List(ctx, "set-")
	require.NoError(t, err)
	require.Equal(t, []string{"set-001/1", "set-001/2", "set-001/3", "set-001/4"}, names)

	host := s
	host.Endpoint = server.URL + "/{bucket}"
	_, err = host.Get(ctx, "set-001/1")
	require.NoError(t, err)

	for what, change := range map[string]func(*S3){
		"does not take the access key AKID":       func(s *S3) { s.Key = "wrong" },
		"there is no bucket nowhere at 127.0.0.1": func(s *S3) { s.Bucket = "nowhere" },
		"is no address of an S3 service":          func(s *S3) { s.Endpoint = "backups.example.com" },
	} {
		bad := s
		change(&bad)
		_, err := Read(ctx, &bad)
		require.ErrorContains(t, err, what)
	}
}
