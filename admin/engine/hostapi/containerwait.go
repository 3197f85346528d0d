package hostapi

import (
	"encoding/json"
	"net/http"

	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/httpapi"
)

// containerWait sends the header as soon as the wait is registered. "docker run"
// starts the container only after that, so that it cannot miss the container's
// end.
func (a *ContainerAPI) containerWait(w http.ResponseWriter, r *http.Request) error {
	until := container.WaitConditionNotRunning
	switch c := container.WaitCondition(httpapi.Param(r, "condition")); c {
	case "":
	case container.WaitConditionNotRunning, container.WaitConditionNextExit, container.WaitConditionRemoved:
		until = c
	default:
		return httpapi.Invalid("invalid condition: %q", string(c))
	}
	wait, err := a.Containers.Wait(r.Context(), r.PathValue("id"), until)
	if err != nil {
		return err
	}
	if _, err = httpapi.Flushed(w, "application/json"); err != nil {
		return err
	}
	status, err := wait(r.Context())
	if err != nil {
		status.Error = &container.WaitExitError{Message: err.Error()}
	}
	return json.NewEncoder(w).Encode(status)
}
