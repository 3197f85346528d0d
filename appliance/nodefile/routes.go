package nodefile

import (
	"bytes"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strconv"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/config"
)

// Routes returns the routes of the node file. All are for admins.
func (f *File) Routes() []api.Route {
	route := func(pattern string, audited bool, handle func(http.ResponseWriter, *http.Request) error) api.Route {
		return api.Route{Pattern: pattern, Role: admin.Admin, Audited: audited, Callers: api.TrustedCallers, Handle: handle}
	}
	change := route("POST /skep/node-file", true, f.change)
	change.DryRun = admin.DryRunField
	return []api.Route{
		route("GET /skep/node-file", true, f.get),
		route("GET /skep/node-file/history", false, f.history),
		route("GET /skep/node-file/trial", false, f.trials),
		change,
		route("POST /skep/node-file/confirm", true, func(_ http.ResponseWriter, r *http.Request) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			return f.confirm(r.Context(), r.URL.Query().Get("id"))
		}),
	}
}

// Show returns the file on the disk, or a revision of it if number is not 0.
func (f *File) Show(number int, secrets bool) (shown api.NodeFile, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var text []byte
	if number != 0 {
		if text, _, err = earlier(f.store.revisions(), nil, number); err != nil {
			return shown, invalid("%v", err)
		}
	} else if text, err = f.store.Read(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return shown, err
	}
	switch {
	case number != 0:
	case f.trial != nil:
		shown.Note = "the node is running with a change to this file that is not confirmed yet"
	case f.Problem() != "":
		shown.Note = f.Problem()
	case !bytes.Equal(text, f.text):
		shown.Note = "this file was edited by hand, and is not in effect until it is applied or the node restarts"
	}
	shown.Digest = digest(text) // of the text with its secrets, which a later change is checked against
	if !secrets {
		text = config.Hide(text)
	}
	shown.Text = string(text)
	return shown, nil
}

func (f *File) get(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	number := 0
	if text := query.Get("revision"); text != "" {
		var err error
		if number, err = strconv.Atoi(text); err != nil {
			return invalid("invalid revision %q: expected a number from 'skep node-file history'", text)
		}
	}
	shown, err := f.Show(number, query.Get("secrets") == "1")
	if err != nil {
		return err
	}
	return api.Reply(w, shown)
}

func (f *File) history(w http.ResponseWriter, _ *http.Request) error {
	f.mu.Lock()
	all := f.store.revisions()
	text := f.text
	f.mu.Unlock()
	list := []api.NodeFileRevision{}
	var before *config.Config
	for _, r := range all {
		item := api.NodeFileRevision{Number: r.Number, Time: r.Time, By: r.By, Good: r.Good}
		if cfg, err := config.Parse(r.Text, ""); err == nil {
			if before != nil {
				for _, c := range Changes(before, cfg, false) {
					item.Keys = append(item.Keys, c.Key)
				}
			}
			before = cfg
		}
		for path := range r.Replaced {
			item.Keys = append(item.Keys, path)
		}
		slices.Sort(item.Keys)
		list = append(list, item)
	}
	// After a rollback, several revisions have the running text. Only the newest is marked.
	for i, r := range slices.Backward(all) {
		if bytes.Equal(r.Text, text) {
			list[i].Current = true
			break
		}
	}
	return api.Reply(w, list)
}

func (f *File) trials(w http.ResponseWriter, r *http.Request) error {
	f.mu.Lock()
	state := api.NodeFileTrials{Last: f.last}
	if t := f.trial; t != nil {
		state.Now = &api.NodeFileTrial{ID: t.ID, Left: t.left(), Waiting: f.waiting(r.Context())}
	}
	f.mu.Unlock()
	return api.Reply(w, state)
}

func (f *File) change(w http.ResponseWriter, r *http.Request) error {
	c, err := api.Decode[api.NodeFileChange](r)
	if err != nil {
		return err
	}
	caller := admin.Caller(r.Context())
	by := caller.Name
	if caller.Transport == "swarm" {
		by = caller.Detail + ", through a manager"
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	plan, t, err := f.propose(r.Context(), c, by)
	if err != nil {
		return err
	}
	if t == nil {
		return api.Reply(w, plan)
	}
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok && caller.Transport == "tcp" {
		plan.From, plan.To = moved(local.String(), f.Config(), t.config())
	}
	// The reply goes first, because the change may cut this connection.
	if err = api.Reply(w, plan); err == nil {
		err = http.NewResponseController(w).Flush()
	}
	if err != nil {
		t.unstage()
		return err
	}
	f.begin(r.Context(), t)
	return nil
}
