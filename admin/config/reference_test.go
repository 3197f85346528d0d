package config

import (
	"cmp"
	"flag"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"skep/store/pagetest"
)

var update = flag.Bool("update", false, "rewrite the generated parts of docs/node-file.md and docs/configure-node.md")

func TestReference_IsCurrent(t *testing.T) {
	tables := map[string]string{}
	byEffect := map[Effect][]string{}
	walk("", Default().fields(), func(key string, f field) {
		byEffect[f.effect] = append(byEffect[f.effect], "`"+key+"`")
		if len(f.value.fields) > 0 {
			return
		}
		form := cmp.Or(f.form, f.value.form)
		if form == "" || f.help == "" {
			t.Errorf("%s needs a form and a help text", key)
		}
		name := tableOf(key)
		if tables[name] == "" {
			tables[name] = pagetest.Header("Key", "Type", "Default", "Description")
		}
		tables[name] += pagetest.Row("`"+key+"`", form, cmp.Or(f.byDefault, initialValue(f)), f.help)
	})
	pagetest.Check(t, "../../docs/node-file.md", tables, *update)

	keys := func(e Effect) string { return strings.Join(byEffect[e], ", ") }
	effects := pagetest.Header("When", "Keys") +
		pagetest.Row("Immediately", keys(AtOnce)) +
		pagetest.Row("At the next reboot", keys(AtReboot)) +
		pagetest.Row("After `skep os reset`", keys(AtReset)) +
		pagetest.Row("Only before the node's first swarm", keys(AtFirstSwarm)) +
		pagetest.Row("Never", keys(WhileStopped)+". Stop the node, move the directory, and edit the file by hand.") +
		pagetest.Row("After Skep restarts itself", "All other keys. Containers keep running, and the node stays unlocked.")
	pagetest.Check(t, "../../docs/configure-node.md", map[string]string{"effects": effects}, *update)
}

// walk visits each field with its path, and then the fields below it.
func walk(section string, fields []field, visit func(key string, f field)) {
	for _, f := range fields {
		key := join(section, f.name)
		visit(key, f)
		if f.value.isList {
			key += "[]"
		}
		walk(key, f.value.fields, visit)
	}
}

// tableOf returns the name of the page's table that has a key.
func tableOf(key string) string {
	if strings.HasPrefix(key, "images.trust") {
		return "trust"
	}
	section, _, _ := strings.Cut(strings.ReplaceAll(key, "[]", ""), ".")
	switch section {
	case "containers", "pool", "swarm", "admin", "registries", "network":
		return section
	case "sysctls", "modules", "proxy", "authorities":
		return "kernel"
	case "disks", "encryption", "unlock", "install", "metadata":
		return "disks"
	}
	return "general"
}

// initialValue returns the value of a key before it is read, in Markdown, or "" if it has none.
func initialValue(f field) string {
	v := reflect.ValueOf(f.value.show())
	if isEmpty(v) && v.Kind() != reflect.Bool {
		return ""
	}
	return "`" + strings.Trim(fmt.Sprint(v), "[]") + "`"
}
