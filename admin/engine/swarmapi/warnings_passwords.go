package swarmapi

import (
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
	"skep/store/warning"
)

// initialPasswords are the variables that the images of common databases read only when they create their data. With the
// suffix _FILE, each names a file that has the password.
const initialPasswords = "POSTGRES_PASSWORD MYSQL_PASSWORD MYSQL_ROOT_PASSWORD MARIADB_PASSWORD MARIADB_ROOT_PASSWORD MONGO_INITDB_ROOT_PASSWORD"

// InitialPasswords returns the passwords with which a service creates its database, and the names of the secrets that
// have such a password.
func InitialPasswords(spec swarm.ServiceSpec) (values, secrets []string) {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return nil, nil
	}
	for name := range strings.FieldsSeq(initialPasswords) {
		if value := variableOf(c, name); value != "" {
			values = append(values, value)
		}
		if ref := secretAt(c, variableOf(c, name+"_FILE")); ref != nil {
			secrets = append(secrets, ref.SecretName)
		}
	}
	return values, secrets
}

// passwordWarnings warns of a new password that a database ignores, and that so locks its clients out.
func passwordWarnings(old *object.Service, spec swarm.ServiceSpec) (warnings warning.List) {
	was, now := old.Spec.TaskTemplate.ContainerSpec, spec.TaskTemplate.ContainerSpec
	if was == nil || now == nil {
		return nil
	}
	if keepsData := slices.ContainsFunc(now.Mounts, func(m mount.Mount) bool { return m.Source != "" && !m.ReadOnly }); !keepsData {
		return nil
	}
	for name := range strings.FieldsSeq(initialPasswords) {
		if changesValue(was, now, name) || changesSecret(was, now, name+"_FILE") {
			warnings = append(warnings, warning.New(warning.PasswordIgnored, spec.Name+" "+name,
				"service %s gets a new %s, but an existing database keeps its current password: "+
					"if the two differ, change it in the database too, as in docs/postgres-recipes.md", spec.Name, name))
		}
	}
	return warnings
}

func changesValue(was, now *swarm.ContainerSpec, variable string) bool {
	before, after := variableOf(was, variable), variableOf(now, variable)
	inBoth := before != "" && after != ""
	return inBoth && before != after
}

// changesSecret reports whether the file that a variable names comes from another secret. New data has a new ID.
func changesSecret(was, now *swarm.ContainerSpec, variable string) bool {
	before, after := secretAt(was, variableOf(was, variable)), secretAt(now, variableOf(now, variable))
	inBoth := before != nil && after != nil
	return inBoth && before.SecretID != after.SecretID
}

func variableOf(c *swarm.ContainerSpec, name string) string {
	for _, entry := range slices.Backward(c.Env) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// secretAt returns the secret that a container has as a file, or nil.
func secretAt(c *swarm.ContainerSpec, file string) *swarm.SecretReference {
	for _, ref := range c.Secrets {
		if ref.File == nil {
			continue
		}
		if file == ref.File.Name || file == path.Join("/run/secrets", ref.File.Name) {
			return ref
		}
	}
	return nil
}
