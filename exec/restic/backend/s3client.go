package backend

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"skep/store/backupspec"
)

const (
	s3Attempts   = 6
	firstBackoff = 100 * time.Millisecond
)

// s3Client signs and repeats requests to one bucket. It follows no redirects.
type s3Client struct {
	target    backupspec.Target
	transport *http.Transport
	// region is the one that the server has asked for, if the target names none.
	region atomic.Value
}

type s3Request struct {
	method, key, span string
	query             url.Values
	body              []byte
	// read takes a successful answer. It may be nil.
	read func(*http.Response) error
}

func newS3Client(target backupspec.Target) (*s3Client, error) {
	config := &tls.Config{}
	if target.CACert != "" {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM([]byte(target.CACert)) {
			return nil, errors.New("SKEP_CA_CERT is not a certificate")
		}
	}
	c := &s3Client{target: target, transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableCompression: true,
		MaxIdleConnsPerHost: 8, IdleConnTimeout: time.Minute, ResponseHeaderTimeout: 2 * patience,
	}}
	c.region.Store(cmp.Or(target.Region, "us-east-1"))
	return c, nil
}

func (c *s3Client) Close() error {
	c.transport.CloseIdleConnections()
	return nil
}

func (c *s3Client) do(ctx context.Context, r s3Request) error {
	for attempt := 1; ; attempt++ {
		again, err := c.try(ctx, r)
		if err == nil || !again || attempt == s3Attempts {
			return err
		}
		select {
		case <-time.After(firstBackoff << (attempt - 1)):
		case <-ctx.Done():
			return err
		}
	}
}

func (c *s3Client) try(ctx context.Context, r s3Request) (again bool, err error) {
	req, err := c.prepare(ctx, r)
	if err != nil {
		return false, err
	}
	resp, err := c.transport.RoundTrip(req)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return false, fmt.Errorf("%w; for an authority of your own, set SKEP_CA_CERT", err)
	}
	if err != nil {
		return true, err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusMultipleChoices {
		return c.refusal(resp)
	}
	if r.read != nil {
		err = r.read(resp)
	}
	return !errors.Is(err, ErrShort), err
}

func (c *s3Client) prepare(ctx context.Context, r s3Request) (*http.Request, error) {
	address := "https://" + strings.TrimSuffix(c.target.Host, ":443")
	if c.target.PlainHTTP {
		address = "http://" + strings.TrimSuffix(c.target.Host, ":80")
	}
	address += canonicalPath(path.Join("/", c.target.Bucket, r.key))
	req, err := http.NewRequestWithContext(ctx, r.method, address, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.URL.RawQuery = canonicalQuery(r.query)
	if r.span != "" {
		req.Header.Set("Range", r.span)
	}
	if r.method == http.MethodPut { // A bucket with object locks requires this checksum.
		sum := md5.Sum(r.body)
		req.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	region, _ := c.region.Load().(string)
	sign(req, r.body, c.target.AccessKey, string(c.target.SecretKey), region, time.Now())
	return req, nil
}

func (c *s3Client) refusal(resp *http.Response) (again bool, err error) {
	var answer struct{ Code, Message, Region string }
	_ = xml.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(&answer) // The status is enough.
	err = fmt.Errorf("the server answers %d %.60q", resp.StatusCode, cmp.Or(answer.Code, http.StatusText(resp.StatusCode)))
	if answer.Message != "" {
		err = fmt.Errorf("%w, %.200q", err, answer.Message)
	}
	region := cmp.Or(answer.Region, resp.Header.Get("X-Amz-Bucket-Region"))
	switch status := resp.StatusCode; {
	case answer.Code == "NoSuchKey":
		return false, fs.ErrNotExist
	case answer.Code == "NoSuchBucket":
		return false, fmt.Errorf("the bucket %s does not exist: create it", c.target.Bucket)
	case status == http.StatusRequestedRangeNotSatisfiable:
		return false, ErrShort
	case status < http.StatusBadRequest:
		return false, fmt.Errorf("%w: write the host of the bucket's region in RESTIC_REPOSITORY", err)
	case region != "" && c.target.Region == "" && c.region.Swap(region) != region:
		return true, err
	case status == http.StatusForbidden:
		return false, fmt.Errorf("%w: check the access key, its permissions and the region", err)
	default:
		return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || answer.Code == "RequestTimeout", err
	}
}
