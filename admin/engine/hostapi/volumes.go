package hostapi

import (
	"context"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/volume"

	"skep/admin"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/rights"
	"skep/store/errkind"
)

// VolumeAPI serves the routes of volumes.
type VolumeAPI struct {
	Router     *httpapi.Router
	Volumes    Volumes
	Containers ContainerLister
	// NamedVolumes returns those of the volumes that a service names. It may be nil.
	NamedVolumes func(ctx context.Context, volumes []string) ([]string, error)
}

// Routes returns the routes for clients.
func (a *VolumeAPI) Routes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /volumes", a.volumeList),
		a.Router.Read("GET /volumes/{name}", a.volumeInspect),
		a.Router.Write(admin.Operator, "POST /volumes/create", a.volumeCreate),
		a.Router.Write(admin.Operator, "POST /volumes/prune", a.volumePrune),
		a.Router.Write(admin.Operator, "PUT /volumes/{name}", httpapi.Refuse("updating volumes is")),
		a.Router.Write(admin.Operator, "DELETE /volumes/{name}", a.volumeRemove),
	}
}

func (a *VolumeAPI) volumeList(w http.ResponseWriter, r *http.Request) error {
	f, err := httpapi.FilterBy(r, "dangling", "driver", "label", "name")
	if err != nil {
		return err
	}
	dangling, err := f.Bool("dangling", false)
	if err != nil {
		return err
	}
	list, err := a.Volumes.List(r.Context(), false)
	if err != nil {
		return err
	}
	var used map[string]int64
	if f.Has("dangling") {
		if used, err = a.volumeUsers(r.Context(), list); err != nil {
			return err
		}
	}
	answer := volume.ListResponse{Volumes: []volume.Volume{}, Warnings: []string{}}
	for _, v := range list {
		if f.Contains("name", v.Name) && f.Exact("driver", v.Driver) && f.Labels("label", v.Labels) &&
			(!f.Has("dangling") || dangling == (used[v.Name] == 0)) {
			answer.Volumes = append(answer.Volumes, v)
		}
	}
	return httpapi.WriteJSON(w, http.StatusOK, answer)
}

// volumeUsers counts the containers that mount each volume. A volume without any has one
// user if it is kept for a service.
func (a *VolumeAPI) volumeUsers(ctx context.Context, volumes []volume.Volume) (map[string]int64, error) {
	list, err := a.Containers.List(ctx, true, false)
	if err != nil {
		return nil, err
	}
	users := map[string]int64{}
	for _, c := range list {
		for _, m := range c.Mounts {
			if m.Type == mount.TypeVolume {
				users[m.Name]++
			}
		}
	}
	free, _ := a.freeOfServices(ctx, volumes) // without an answer, only anonymous ones are
	for _, v := range volumes {
		if !free[v.Name] {
			users[v.Name] = max(users[v.Name], 1)
		}
	}
	return users, nil
}

// freeOfServices returns the volumes that no service names. If the managers do not answer,
// it returns the anonymous volumes, and an error if there are others.
func (a *VolumeAPI) freeOfServices(ctx context.Context, volumes []volume.Volume) (free map[string]bool, err error) {
	var names, named []string
	for _, v := range volumes {
		names = append(names, v.Name)
	}
	var namedErr error
	if a.NamedVolumes != nil {
		named, namedErr = a.NamedVolumes(ctx, names)
	}
	free = map[string]bool{}
	for _, v := range volumes {
		if _, anonymous := v.Labels["com.docker.volume.anonymous"]; anonymous || namedErr == nil {
			free[v.Name] = true
		} else {
			err = errkind.Errorf(errdefs.ErrUnavailable,
				"cannot tell which volumes services need, so none was removed (remove a volume by name with 'docker volume rm'): %v", namedErr)
		}
	}
	for _, name := range named {
		delete(free, name)
	}
	return free, err
}

func (a *VolumeAPI) volumeInspect(w http.ResponseWriter, r *http.Request) error {
	v, err := a.Volumes.Inspect(r.Context(), r.PathValue("name"))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, v)
}

func (a *VolumeAPI) volumeCreate(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[volume.CreateRequest](r)
	if err != nil {
		return err
	}
	if req.ClusterVolumeSpec != nil {
		return httpapi.Unbuilt("cluster volumes are")
	}
	if err = hostaccess.AllowHost(r.Context(), rights.Volume(req)); err != nil {
		return err
	}
	v, err := a.Volumes.Create(r.Context(), req)
	if err != nil {
		return err
	}
	admin.NameObject(r.Context(), v.Name)
	return httpapi.WriteJSON(w, http.StatusCreated, v)
}

func (a *VolumeAPI) volumeRemove(w http.ResponseWriter, r *http.Request) error {
	if err := a.Volumes.Remove(r.Context(), r.PathValue("name"), httpapi.Flag(r, "force")); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// volumePrune removes unused volumes. Named ones are removed only with the filter
// "all", or for clients below 1.42. A volume that a service names is in use.
func (a *VolumeAPI) volumePrune(w http.ResponseWriter, r *http.Request) error {
	f, err := httpapi.FilterBy(r, "all", "label", "label!")
	if err != nil {
		return err
	}
	named, err := f.Bool("all", httpapi.Minor(r) < 42)
	if err != nil {
		return err
	}
	list, err := a.Volumes.List(r.Context(), false)
	if err != nil {
		return err
	}
	free, err := a.freeOfServices(r.Context(), list)
	if err != nil && named {
		return err
	}
	report, err := a.Volumes.Prune(r.Context(), named, func(v volume.Volume) bool { return !free[v.Name] || !httpapi.MatchesLabels(f, v.Labels) })
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, report)
}

func (a *VolumeAPI) volumeUsage(ctx context.Context) ([]volume.Volume, error) {
	list, err := a.Volumes.List(ctx, true)
	if err != nil {
		return nil, err
	}
	users, err := a.volumeUsers(ctx, list)
	if err != nil {
		return nil, err
	}
	for i := range list {
		u := volume.UsageData{Size: -1}
		if list[i].UsageData != nil {
			u = *list[i].UsageData
		}
		u.RefCount = max(users[list[i].Name], min(u.RefCount, 1)) // the store keeps some that nothing mounts
		if list[i].Scope == "global" {
			u.RefCount = max(u.RefCount, 1) // the swarm uses it: no prune frees its home, its copies or its mirror
		}
		list[i].UsageData = &u
	}
	return httpapi.Listed(list), nil
}
