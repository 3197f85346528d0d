package backend

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// sign adds Amazon's Signature Version 4 to a request, over all its headers. The path and the
// query must be in their canonical form already.
func sign(req *http.Request, body []byte, accessKey, secretKey, region string, now time.Time) {
	stamp := now.UTC().Format("20060102T150405Z")
	payload := hexSum(body)
	req.Header.Set("X-Amz-Date", stamp)
	req.Header.Set("X-Amz-Content-Sha256", payload)
	lines, names := canonicalHeaders(req)
	request := strings.Join([]string{req.Method, req.URL.EscapedPath(), req.URL.RawQuery, lines, names, payload}, "\n")

	scope := []string{stamp[:8], region, "s3", "aws4_request"}
	key := []byte("AWS4" + secretKey)
	for _, part := range scope {
		key = keyedSum(key, part)
	}
	credential := strings.Join(scope, "/")
	signature := keyedSum(key, "AWS4-HMAC-SHA256\n"+stamp+"\n"+credential+"\n"+hexSum([]byte(request)))
	req.Header.Set("Authorization",
		fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x", accessKey, credential, names, signature))
}

func canonicalHeaders(req *http.Request) (lines, names string) {
	values := map[string]string{"host": req.URL.Host}
	for name := range req.Header {
		values[strings.ToLower(name)] = req.Header.Get(name)
	}
	sorted := slices.Sorted(maps.Keys(values))
	var text strings.Builder
	for _, name := range sorted {
		text.WriteString(name + ":" + values[name] + "\n")
	}
	return text.String(), strings.Join(sorted, ";")
}

// canonicalPath escapes all but letters, digits, slashes and -._~.
func canonicalPath(path string) string {
	return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(path))
}

func canonicalQuery(query url.Values) string { return strings.ReplaceAll(query.Encode(), "+", "%20") }

func hexSum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func keyedSum(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
