// Package openapitest checks requests and responses against docs/openapi.json, the OpenAPI description
// of the routes below /skep/. Only tests import it.
//
// Its own tests generate that file. They take the routes and their roles from appliance/testdata/api/routes.txt, what
// each route takes and returns from routes_*_test.go, and the schemas from the Go types and their comments.
//
// The file allows fields that it does not declare, because a later version may add some. The checks
// refuse them.
package openapitest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	jsonType   = "application/json"
	eventsType = "text/event-stream"
)

// Check fails the test unless a response is as described. It ignores Docker's routes.
func Check(tb testing.TB, req *http.Request, resp Response) {
	tb.Helper()
	if !strings.Contains(req.URL.Path, "/skep/") {
		return
	}
	d := Load(tb)
	if route := d.RouteOf(req); route != "" {
		if err := d.CheckResponse(route, resp); err != nil {
			tb.Errorf("the response to %s differs from %s: %v", route, file, err)
		}
	}
}

// Response is a response whose body has been read. Of an endless stream it has the first values.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// CheckResponse returns an error unless the status, the content type and the body are as described.
func (d *Description) CheckResponse(route string, resp Response) error {
	described, found := d.operations[route].Responses[strconv.Itoa(resp.Status)]
	if resp.Status >= http.StatusBadRequest {
		described = d.failure
	} else if !found {
		return fmt.Errorf("status %d is not described", resp.Status)
	}
	return d.checkBody(described, resp.Header, resp.Body)
}

// CheckRequest returns an error unless the names in the query, the content type and the body are as described.
func (d *Description) CheckRequest(route string, req *http.Request, body []byte) error {
	for name := range req.URL.Query() {
		if !slices.Contains(d.Query(route), name) {
			return fmt.Errorf("query parameter %q is not described", name)
		}
	}
	described := d.operations[route].RequestBody
	if len(body) == 0 && !described.Required {
		return nil
	}
	return d.checkBody(described, req.Header, body)
}

func (d *Description) checkBody(described message, header http.Header, body []byte) error {
	if len(described.Content) == 0 && len(body) == 0 {
		return nil
	}
	contentType, _, _ := mime.ParseMediaType(header.Get("Content-Type")) // an invalid one is not described
	content, found := described.Content[contentType]
	switch {
	case !found:
		return fmt.Errorf("content type %q is not described", contentType)
	case content.Schema != nil:
		return d.validate(content.Schema, body)
	case content.ItemSchema == nil: // text or bytes
		return nil
	case contentType == eventsType:
		return d.validateEach(content.ItemSchema, dataOfEvents(body))
	}
	return d.validateEach(content.ItemSchema, body)
}

// validateEach validates the JSON values of a stream.
func (d *Description) validateEach(s *schema, stream []byte) error {
	values := json.NewDecoder(bytes.NewReader(stream))
	for {
		var value json.RawMessage
		if err := values.Decode(&value); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := d.validate(s, value); err != nil {
			return err
		}
	}
}

func dataOfEvents(events []byte) (data []byte) {
	for line := range bytes.Lines(events) {
		data = append(data, bytes.TrimPrefix(line, []byte("data:"))...)
	}
	return data
}
