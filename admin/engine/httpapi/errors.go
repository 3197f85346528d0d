package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/common"

	"skep/store"
	"skep/store/errkind"
)

// statuses is the only table from kinds of errors to status codes. The first row
// that matches counts.
func statuses() []struct {
	kind   error
	status int
} {
	return []struct {
		kind   error
		status int
	}{
		{errdefs.ErrNotModified, http.StatusNotModified},
		{errdefs.ErrNotFound, http.StatusNotFound},
		{errdefs.ErrInvalidArgument, http.StatusBadRequest},
		{errdefs.ErrFailedPrecondition, http.StatusBadRequest},
		{errdefs.ErrOutOfRange, http.StatusBadRequest},
		{errdefs.ErrConflict, http.StatusConflict},
		{errdefs.ErrAlreadyExists, http.StatusConflict},
		{errdefs.ErrUnauthenticated, http.StatusUnauthorized},
		{errdefs.ErrPermissionDenied, http.StatusForbidden},
		{errdefs.ErrNotImplemented, http.StatusNotImplemented},
		{errdefs.ErrUnavailable, http.StatusServiceUnavailable},
		{errdefs.ErrResourceExhausted, http.StatusServiceUnavailable},
		// Clients below 1.52 recognise it by its text.
		{store.ErrSequence, http.StatusInternalServerError},
	}
}

// StatusOf returns the status for an error, and whether its kind is in the table.
func StatusOf(err error) (status int, known bool) {
	for _, row := range statuses() {
		if errors.Is(err, row.kind) {
			return row.status, true
		}
	}
	return http.StatusInternalServerError, false
}

// fail replies with err. If the reply has begun, it ends the connection.
func (rt *Router) fail(w *tracked, r *http.Request, err error) {
	gone := r.Context().Err() != nil
	status, known := StatusOf(err)
	if !known && !gone {
		rt.Logger.ErrorContext(r.Context(), "failed request", "pattern", r.Pattern, "err", err)
	}
	if w.begun {
		if !gone && !errors.Is(err, context.Canceled) {
			rt.Logger.DebugContext(r.Context(), "aborted a response that had already started", "pattern", r.Pattern, "err", err)
			// The client must notice that the reply is incomplete.
			panic(http.ErrAbortHandler)
		}
		return
	}
	if status == http.StatusNotModified {
		w.WriteHeader(status)
		return
	}
	_ = WriteJSON(w, status, common.ErrorResponse{Message: err.Error()})
}

// NotFound replies to requests that no route matches, also those with the wrong method.
func NotFound(w http.ResponseWriter, _ *http.Request) {
	_ = WriteJSON(w, http.StatusNotFound, common.ErrorResponse{Message: "page not found"})
}

// Invalid returns an error for a request that is wrong, status 400.
func Invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}

// Unbuilt returns the error for something that is not implemented, status 501. what
// ends in "is" or "are".
func Unbuilt(what string) error {
	return errkind.Errorf(errdefs.ErrNotImplemented, "%s not supported yet", what)
}

// WriteJSON replies with v. After an error of the connection no other reply is possible.
func WriteJSON(w http.ResponseWriter, status int, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)+1))
	w.WriteHeader(status)
	_, err = w.Write(append(body, '\n'))
	return err
}

// KindOf returns the kind of error that a status stands for.
func KindOf(status int) error {
	for _, row := range statuses() {
		if row.status == status && status != http.StatusInternalServerError {
			return row.kind
		}
	}
	return errdefs.ErrUnknown
}
