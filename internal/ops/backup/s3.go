package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
)

// S3 is a Destination in a bucket, or in the part of a bucket whose names begin with Prefix.
type S3 struct {
	// Endpoint is the URL of the service. The bucket's name replaces {bucket} in it; without that placeholder the name becomes the
	// first element of the object's path. Empty means Amazon S3.
	Endpoint       string
	Region         string // empty: us-east-1
	Bucket, Prefix string
	Credentials    awscredentials.Provider
	Transport      http.RoundTripper

	Attempts        int                    // for each request; it can only raise s3MinAttempts
	IsRetryableCode func(code string) bool // says which error codes are temporary, beside 5xx and 429; may be nil

	bucketRegion atomic.Value // a string that replaces Region, once the service has named the bucket's region
}

const (
	// After temporary failures, a request is repeated for leaseValidity, and is sent at least s3MinAttempts times. The
	// backoff stays short, so that a writer renews its lease as soon as the service is back.
	s3MinAttempts    = 5
	s3InitialBackoff = 200 * time.Millisecond
	// s3IdleLimit ends an attempt without progress. It allows a slow link to empty the socket's buffer after an upload.
	s3IdleLimit = 2 * time.Minute
)

var (
	// errUnavailable means that the service has not said whether an object exists or is intact.
	errUnavailable = errors.New("the storage service is unavailable")
	// errBareNotFound may come from a proxy that cannot reach the service, so it does not prove that an object is absent.
	errBareNotFound = errors.New("the response is 404 Not Found without an S3 error code; check the endpoint and any proxy")
)

func (s *S3) String() string { return "s3://" + s.Bucket + "/" + s.Prefix }

// Put implements Destination.
func (s *S3) Put(ctx context.Context, name string, data []byte) error {
	_, err := s.do(ctx, http.MethodPut, s.name(name), nil, data)
	return err
}

// Get implements Destination.
func (s *S3) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := s.do(ctx, http.MethodGet, s.name(name), nil, nil)
	return data, s.confirmAbsence(ctx, name, err)
}

// Remove implements Destination.
func (s *S3) Remove(ctx context.Context, name string) error {
	_, err := s.do(ctx, http.MethodDelete, s.name(name), nil, nil)
	return s.confirmAbsence(ctx, name, err)
}

// confirmAbsence replaces errBareNotFound with fs.ErrNotExist if the service does not list the object.
func (s *S3) confirmAbsence(ctx context.Context, name string, err error) error {
	if !errors.Is(err, errBareNotFound) {
		return err
	}
	names, listErr := s.List(ctx, name)
	if listErr != nil || slices.Contains(names, name) {
		return fmt.Errorf("%w: %w", errUnavailable, cmp.Or(listErr, err))
	}
	return fs.ErrNotExist
}

// List implements Destination.
func (s *S3) List(ctx context.Context, prefix string) (names []string, err error) {
	query := url.Values{"list-type": {"2"}, "prefix": {s.name(prefix)}}
	for {
		answer, err := s.do(ctx, http.MethodGet, "", query, nil)
		if err != nil {
			return nil, err
		}
		var page struct {
			XMLName               xml.Name
			Contents              []struct{ Key string }
			IsTruncated           bool
			NextContinuationToken string
		}
		if err := xml.Unmarshal(answer, &page); err != nil {
			return nil, fmt.Errorf("%s: the list of objects cannot be read: %w", s, err)
		}
		if !strings.HasPrefix(page.XMLName.Local, "List") || (page.IsTruncated && page.NextContinuationToken == "") {
			return nil, fmt.Errorf("%s: the response is not a complete list of objects; the service must support ListObjectsV2", s)
		}
		for _, o := range page.Contents {
			names = append(names, strings.TrimPrefix(o.Key, s.name("")))
		}
		if !page.IsTruncated {
			return names, nil
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
}

// name returns an object's key in the bucket, including the prefix.
func (s *S3) name(name string) string {
	if s.Prefix == "" {
		return name
	}
	return strings.Trim(s.Prefix, "/") + "/" + name
}

// url returns the URL of an object, or of the bucket if object is empty.
func (s *S3) url(object string, query url.Values) (*url.URL, error) {
	endpoint := cmp.Or(s.Endpoint, "https://{bucket}.s3."+s.region()+".amazonaws.com")
	if strings.Contains(s.Bucket, ".") { // a service's wildcard certificate covers one label only, so the bucket goes into the path
		endpoint = strings.Replace(endpoint, "https://{bucket}.", "https://", 1)
	}
	in := strings.Contains(endpoint, "{bucket}")
	u, err := url.Parse(strings.ReplaceAll(endpoint, "{bucket}", s.Bucket))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, fmt.Errorf("%q is not a valid S3 endpoint; use a URL such as https://s3.example.com", s.Endpoint)
	}
	path := strings.TrimSuffix(u.Path, "/") + "/"
	if !in {
		path += s.Bucket + "/"
	}
	u.Path = strings.TrimSuffix(path+object, "/")
	u.Path = cmp.Or(u.Path, "/")
	u.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	return u, nil
}

func (s *S3) region() string {
	named, _ := s.bucketRegion.Load().(string)
	return cmp.Or(named, s.Region, "us-east-1")
}

// regionPattern matches a region that may become part of a host name.
var regionPattern = regexp.MustCompile(`^[\w-]+$`)

// do sends a request, retries it after temporary failures, and returns the body of the response.
func (s *S3) do(ctx context.Context, method, object string, query url.Values, data []byte) ([]byte, error) {
	began := time.Now()
	for try := range backoff.Attempts(ctx, clock.Real(), s3InitialBackoff, leasePoll) {
		u, err := s.url(object, query)
		if err != nil {
			return nil, err
		}
		answer, retryable, err := s.doOnce(ctx, method, u, data)
		if err == nil || !retryable {
			return answer, err
		}
		if try >= max(s.Attempts, s3MinAttempts) && time.Since(began) >= leaseValidity {
			return nil, fmt.Errorf("%w: %w", errUnavailable, err)
		}
	}
	return nil, fmt.Errorf("%s: %w", s, ctx.Err())
}

// doOnce sends a request once. retryable reports whether another attempt may succeed.
func (s *S3) doOnce(ctx context.Context, method string, u *url.URL, data []byte) (answer []byte, retryable bool, err error) {
	req, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(data))
	if err != nil {
		return nil, false, err
	}
	if method == http.MethodPut { // a bucket with Object Lock refuses an object without this checksum
		sum := md5.Sum(data)
		req.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	key, err := s.Credentials(ctx)
	if err != nil {
		return nil, true, fmt.Errorf("%s: %w", s, err)
	}
	signedFor := s.region()
	key.Sign(req, data, auth.Scope{Region: signedFor, Service: auth.ServiceS3})
	client := httpclient.New(httpclient.IdleTransport{Next: s.Transport, Limit: s3IdleLimit}, 0)
	resp, err := client.Do(req)
	if err != nil {
		return nil, true, fmt.Errorf("%s: %w", s, err)
	}
	defer resp.Body.Close()
	if answer, err = io.ReadAll(resp.Body); err != nil {
		return nil, true, fmt.Errorf("%s: %w", s, err)
	}
	if resp.StatusCode/100 == 2 {
		return answer, false, nil
	}
	var body s3Error
	_ = xml.Unmarshal(answer, &body) // the body may not be XML if a proxy has answered
	region := cmp.Or(resp.Header.Get("X-Amz-Bucket-Region"), body.Region)
	if region != signedFor && regionPattern.MatchString(region) { // like the AWS CLI, follow the bucket
		s.bucketRegion.Store(region)
		return nil, true, fmt.Errorf("the bucket %s is in the region %s, not %s: set AWS_REGION", s.Bucket, region, signedFor)
	}
	retryable = resp.StatusCode >= 500 || resp.StatusCode == http.StatusTooManyRequests ||
		(s.IsRetryableCode != nil && s.IsRetryableCode(body.Code))
	return nil, retryable, s.responseError(resp, body, key.KeyID)
}

// s3Error is the body of an error response.
type s3Error struct{ Code, Message, Region string }

// responseError converts an error response of the service to an error that says what to do.
func (s *S3) responseError(resp *http.Response, body s3Error, keyID string) error {
	switch body.Code {
	case "NoSuchKey":
		return fs.ErrNotExist
	case "NoSuchBucket":
		return fmt.Errorf("there is no bucket %s at %s: create it first, or use another bucket", s.Bucket, resp.Request.URL.Host)
	case "InvalidAccessKeyId", "SignatureDoesNotMatch":
		return fmt.Errorf("%s rejects the access key %s: check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the profile (%s)",
			resp.Request.URL.Host, keyID, body.Code)
	case "AccessDenied":
		return fmt.Errorf("the access key %s was denied access to the bucket %s; it needs permission to list, read, write and delete objects", keyID, s.Bucket)
	}
	if resp.StatusCode == http.StatusNotFound && body.Code == "" {
		return fmt.Errorf("%s: %w", s, errBareNotFound)
	}
	return errors.New(strings.TrimSpace(fmt.Sprintf("%s answers %s for %s: %s %s", resp.Request.URL.Host, resp.Status, s, body.Code, body.Message)))
}
