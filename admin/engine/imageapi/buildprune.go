package imageapi

import (
	"cmp"
	"net/http"
	"time"

	"github.com/moby/moby/api/types/build"

	"skep/admin/engine/httpapi"
	"skep/exec/buildspec"
)

func (a *API) buildPrune(w http.ResponseWriter, r *http.Request) error {
	// "docker system prune" passes its label filters on. No record has a label.
	f, err := httpapi.FilterBy(r, "until", "id", "type", "description", "label", "label!")
	if err != nil {
		return err
	}
	until, err := httpapi.UntilFilter(f, time.Now())
	if err != nil {
		return err
	}
	p := buildspec.Prune{All: httpapi.Flag(r, "all"), Keep: func(c build.CacheRecord) bool {
		return !matchesCache(f, c) || !until.IsZero() && !c.LastUsedAt.Before(until)
	}}
	var before148 int64
	err = integers(r, map[string]*int64{
		"reserved-space": &p.Reserved, "keep-storage": &before148, "max-used-space": &p.MaxUsed, "min-free-space": &p.MinFree,
	})
	if err != nil {
		return err
	}
	p.Reserved = cmp.Or(p.Reserved, before148)
	report, err := a.Builder.PruneCache(r.Context(), p)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, report)
}

func matchesCache(f httpapi.Filters, c build.CacheRecord) bool {
	return f.Contains("id", c.ID) && f.Contains("type", c.Type) && f.Contains("description", c.Description) && httpapi.MatchesLabels(f, nil)
}
