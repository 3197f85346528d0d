package backend

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	minio "github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"skep/store/backupspec"
	"skep/store/errkind"
)

// maxPage is the most bytes of a page of a listing, which has up to a thousand files.
const maxPage = 8 << 20

// s3Client sets the library up for one target, and explains its errors.
type s3Client struct {
	target    backupspec.Target
	transport *http.Transport
	// current is replaced if the target names no region, and the server asks for another one.
	current atomic.Pointer[regionalClient]
}

type regionalClient struct {
	*minio.Core
	region string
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
	// Without a region the library would ask for the bucket's location, which a key may not be allowed to.
	return c, c.useRegion(cmp.Or(target.Region, s3utils.GetRegionFromURL(url.URL{Host: target.Host}), "us-east-1"))
}

func (c *s3Client) useRegion(region string) error {
	t := c.target
	lookups := map[backupspec.BucketLookup]minio.BucketLookupType{
		backupspec.LookupDNS: minio.BucketLookupDNS, backupspec.LookupPath: minio.BucketLookupPath,
	}
	core, err := minio.NewCore(t.Host, &minio.Options{
		Creds:  credentials.NewStaticV4(t.AccessKey, string(t.SecretKey), string(t.SessionToken)),
		Secure: !t.PlainHTTP, Transport: checked{c.transport}, Region: region, BucketLookup: lookups[t.BucketLookup],
		MaxRetries: 1, // Package backend repeats calls itself, also those that break off in the body.
	})
	if err != nil {
		return err
	}
	// For Amazon, the library chooses the host. A firewall may allow only the kind that the user has named, and only the
	// dual-stack kind has IPv6.
	core.SetS3EnableDualstack(strings.Contains(t.Host, "dualstack."))
	c.current.Store(&regionalClient{Core: core, region: region})
	return nil
}

var errNoListing = errors.New("the response is not an S3 object listing")

// checked corrects two habits of the library. It takes any page of XML or HTML for an empty listing,
// which would make a repository look empty. And it insists on the header Last-Modified, which a
// repository does not need and not every gateway passes on.
type checked struct{ http.RoundTripper }

func (c checked) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := c.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.Header.Get("Last-Modified") == "" {
		resp.Header.Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
	}
	if resp.StatusCode != http.StatusOK || !req.URL.Query().Has("list-type") {
		return resp, nil
	}
	page, err := io.ReadAll(io.LimitReader(resp.Body, maxPage))
	_ = resp.Body.Close()
	if err == nil && !bytes.Contains(page, []byte("ListBucketResult")) {
		err = errNoListing
	}
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(page))
	return resp, nil
}

func (c *s3Client) Close() error {
	c.transport.CloseIdleConnections()
	return nil
}

func (c *s3Client) do(call func(*minio.Core) error) error {
	client := c.current.Load()
	err := call(client.Core)
	region := minio.ToErrorResponse(err).Region
	if misdirected := region != "" && region != client.region; misdirected && c.target.Region == "" {
		if err = c.useRegion(region); err == nil {
			err = call(c.current.Load().Core)
		}
	}
	return c.explain(err)
}

func (c *s3Client) explain(err error) error {
	if answer, refused := errors.AsType[minio.ErrorResponse](err); refused {
		return c.refusal(answer)
	}
	if errors.Is(err, errNoListing) {
		return errNoListing
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
			return fmt.Errorf("%w; to trust your own CA, set SKEP_CA_CERT", request.Err)
		}
		return &outage{cause: request.Err}
	}
	if _, broken := errors.AsType[net.Error](err); broken || errors.Is(err, io.ErrUnexpectedEOF) {
		return &outage{cause: err}
	}
	return err
}

func (c *s3Client) refusal(answer minio.ErrorResponse) error {
	status := answer.StatusCode
	err := fmt.Errorf("the server responded with %d %.60q", status, cmp.Or(answer.Code, http.StatusText(status)))
	if answer.Message != "" {
		err = fmt.Errorf("%w, %.200q", err, answer.Message)
	}
	overloaded := status == http.StatusTooManyRequests || status == http.StatusRequestTimeout || answer.Code == "RequestTimeout"
	lasting := status == http.StatusNotImplemented
	switch {
	case isFull(answer):
		return errkind.Errorf(ErrFull, "%w", err)
	case answer.Code == minio.NoSuchKey:
		return fs.ErrNotExist
	case answer.Code == minio.NoSuchBucket:
		return fmt.Errorf("the bucket %s does not exist: create it", c.target.Bucket)
	case answer.Code == "ExpiredToken":
		return fmt.Errorf("%w: the backup target needs a new AWS_SESSION_TOKEN", err)
	case status == http.StatusRequestedRangeNotSatisfiable:
		return ErrShort
	case status >= http.StatusMultipleChoices && status < http.StatusBadRequest:
		return fmt.Errorf("%w: use the endpoint of the bucket's region in RESTIC_REPOSITORY", err)
	case status == http.StatusForbidden:
		return fmt.Errorf("%w: check the access key, its permissions and the region", err)
	case overloaded, status >= http.StatusInternalServerError && !lasting:
		return &outage{cause: err, answered: true}
	}
	return err
}

// isFull reports whether a server has refused a file because the bucket has reached its limit. S3 has no code for that.
func isFull(answer minio.ErrorResponse) bool {
	// Some servers have a code of their own, such as QuotaExceeded or XMinioAdminBucketQuotaExceeded.
	if answer.StatusCode == http.StatusInsufficientStorage || strings.HasSuffix(answer.Code, "QuotaExceeded") {
		return true
	}
	// Garage and Backblaze B2 respond as they do to a wrong key, so only their message tells the two apart.
	message := strings.ToLower(answer.Message)
	namesLimit := strings.Contains(message, "quota is reached") || strings.Contains(message, "storage cap exceeded")
	return answer.StatusCode == http.StatusForbidden && namesLimit
}
