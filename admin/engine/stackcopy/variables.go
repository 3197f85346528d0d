package stackcopy

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/stackstate"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
	"skep/store/labelspec"
	"skep/store/object"
)

// With the source's variables, a copy would send its mail and charge its customers. Most single values prove nothing:
// the time zone is the same in both. We therefore refuse a secret or an env file that is the source's as a whole, and a
// single variable only if it looks like a credential.
//
// The password of a copied database has to be the same, and is not counted. Otherwise every copy would need the
// confirmation, which would then cover the real mistakes too.

// credentialName matches the names of variables that usually hold credentials, and credentialValue a URL with a password.
var (
	credentialName  = regexp.MustCompile(`(?i)(^|_)(key|apikey|token|secret|pass|passwd|password|credentials|dsn|webhook)s?(_|$)`)
	credentialValue = regexp.MustCompile(`://[^/@]*:[^/@]+@`)
)

func isCredential(name, value string) bool {
	namesFile := strings.HasPrefix(value, "/run/secrets/") // the secret's data is compared instead
	return value != "" && !namesFile && (credentialName.MatchString(name) || credentialValue.MatchString(value))
}

// settings are the values that stacks give to variables, and the data of the secrets that their services mount.
type settings struct {
	values  map[string][]string
	secrets map[string]string
	// files are the env files that they were deployed with.
	files []string
	// passwords are those of their databases.
	passwords []string
}

// opensDatabase reports whether a value is the password of one of the databases, or a URL with it.
func (set *settings) opensDatabase(value string) bool {
	return slices.ContainsFunc(set.passwords, func(password string) bool {
		return strings.TrimSpace(value) == password || strings.Contains(value, ":"+password+"@")
	})
}

func (set *settings) has(name, value string) bool { return slices.Contains(set.values[name], value) }

func (set *settings) hasSecret(data string) bool {
	return slices.Contains(slices.Collect(maps.Values(set.secrets)), data)
}

// differsFrom reports whether set has a secret, or a value for one of their variables, that theirs does not have.
func (set *settings) differsFrom(theirs *settings) bool {
	for name, values := range set.values {
		if theirs.values[name] != nil && slices.ContainsFunc(values, func(value string) bool { return !theirs.has(name, value) }) {
			return true
		}
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(set.secrets)), func(data string) bool { return !theirs.hasSecret(data) })
}

// settingsOf reads specs. sent are secrets that replace the stored ones.
func (d *deploy) settingsOf(specs []swarm.ServiceSpec, sent []swarm.SecretSpec, role admin.Role) *settings {
	set := &settings{values: map[string][]string{}, secrets: map[string]string{}}
	for _, spec := range specs {
		for _, pair := range swarmapi.ContainerOf(spec).Env {
			name, value, _ := strings.Cut(pair, "=")
			set.values[name] = append(set.values[name], value)
		}
		for _, ref := range swarmapi.ContainerOf(spec).Secrets {
			stored, isStored := swarmstate.ExactlyNamed(d.state.Secrets, ref.SecretName)
			switch i := slices.IndexFunc(sent, func(s swarm.SecretSpec) bool { return s.Name == ref.SecretName }); {
			case strings.HasPrefix(ref.SecretName, spec.Labels[api.StackLabel]+"_files-"):
				// It holds files of the project.
			case i >= 0:
				set.secrets[ref.SecretName] = string(sent[i].Data)
			case isStored && (role >= admin.Admin || stored.Spec.Labels[labelspec.AdminOnly] == ""): // or a refusal would confirm a guess
				set.secrets[ref.SecretName] = string(stored.Spec.Data)
			}
		}
		values, secrets := swarmapi.InitialPasswords(spec)
		for _, name := range secrets {
			values = append(values, strings.TrimSpace(set.secrets[name]))
		}
		set.passwords = append(set.passwords, values...)
	}
	return set
}

// deployed returns the settings with which some stacks run.
func (d *deploy) deployed(role admin.Role, stacks ...string) *settings {
	var specs []swarm.ServiceSpec
	for _, svc := range servicesOf(d.state, stacks...) {
		specs = append(specs, svc.Spec)
	}
	set := d.settingsOf(specs, nil, role)
	for _, stack := range stacks {
		kept := cmp.Or(stackstate.StackVariables(d.state, stack), &object.StackVariables{})
		set.files = slices.AppendSeq(set.files, maps.Keys(kept.Supplied))
		for name, value := range kept.Values {
			if role >= admin.Admin || !kept.AdminOnly {
				set.values[name] = append(set.values[name], value)
			}
		}
	}
	return set
}

// checkVariables refuses a deploy that gives the copy its source's settings. Those that it runs with have been confirmed.
func (d *deploy) checkVariables(o api.CopyOptions, role admin.Role) error {
	theirs, running := d.deployed(role, d.sources...), d.deployed(role, d.stack)
	wanted := d.settingsOf(d.wanted.Services, d.wanted.Secrets, role)
	isTheirs := func(name, value string) bool {
		return theirs.has(name, value) && !running.has(name, value) && !theirs.opensDatabase(value)
	}
	var reasons, shared, credentials []string
	for _, file := range slices.Sorted(maps.Keys(o.EnvFiles)) {
		var same []string
		differs := false
		for name, value := range o.EnvFiles[file] {
			if isTheirs(name, value) {
				same = append(same, name)
			}
			differs = differs || theirs.values[name] != nil && !theirs.has(name, value)
		}
		slices.Sort(same)
		// The source's own file may have been edited since, for example to try another version.
		if isTheirFile := !differs || slices.Contains(theirs.files, file); isTheirFile && len(same) > 0 {
			reasons = append(reasons, fmt.Sprintf("%s gives it the same %s", file, strings.Join(same, ", ")))
		} else {
			shared = append(shared, same...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(wanted.values)) {
		if slices.ContainsFunc(wanted.values[name], func(value string) bool { return isCredential(name, value) && isTheirs(name, value) }) {
			credentials = append(credentials, name)
		}
	}
	if len(credentials) > 0 {
		reasons = append(reasons, "it has the same credentials in "+strings.Join(credentials, ", "))
	}
	for _, name := range slices.Sorted(maps.Keys(wanted.secrets)) {
		if data := wanted.secrets[name]; theirs.hasSecret(data) && !running.hasSecret(data) && !theirs.opensDatabase(data) {
			reasons = append(reasons, "secret "+name+" has the same data")
		}
	}
	hasServices := len(servicesOf(d.state, d.stack)) > 0
	switch {
	case d.ownsAll() && !hasServices:
		reasons = append(reasons, "that stack has no services to compare the variables with")
	case len(reasons) == 0 && len(d.theirs) > 0 && !wanted.differsFrom(theirs) && (!hasServices || d.differed(theirs, role)):
		reasons = append(reasons, "none of its variables has another value")
	}
	if len(reasons) > 0 && !o.SameVariables {
		return refuse("stack %s could act as stack %s, and send its mail or charge its customers: %s. Give the copy its own values with --env-file, and in the files of env_file and secrets; "+
			"only the passwords of copied databases must stay the same. If these values are harmless, add --allow-same-variables", d.stack, d.sources[0], strings.Join(reasons, "; "))
	}
	if len(reasons) > 0 {
		d.note("Allowed by --allow-same-variables, although stack %s could act as stack %s: %s.", d.stack, d.sources[0], strings.Join(reasons, "; "))
	}
	if len(shared) > 0 {
		d.note("These variables have the same values as in stack %s: %s.", d.sources[0], strings.Join(slices.Compact(slices.Sorted(slices.Values(shared))), ", "))
	}
	return nil
}

// differed reports whether the copy's present services have settings of their own.
func (d *deploy) differed(theirs *settings, role admin.Role) bool {
	return d.settingsOf(slices.Collect(maps.Values(stackstate.StackSpecs(d.state, d.stack))), nil, role).differsFrom(theirs)
}
