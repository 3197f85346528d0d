package config

import (
	"gopkg.in/yaml.v3"
)

// field declares a key of the node file. [Parse], [Config.YAML], [Diff] and the tables of the manual
// all work from these declarations, which begin at [decoder.config].
type field struct {
	name  string
	value value
	// effect says when a change to this key, or to any key below it, takes effect. Every setting has exactly one: on
	// its own key, or on a section above it. Keys inside a list or an optional section have none.
	effect Effect
	// alwaysShown makes [Config.YAML] write the key even if it is false or empty.
	alwaysShown bool

	// help describes the key in the manual, in Markdown. A key with keys below it has none.
	help string
	// form is the type in the manual, if the value's own form is missing or does not fit.
	form string
	// byDefault is the default in the manual, if that is not the value with which parsing begins.
	byDefault string
}

// value connects the value of a key to a variable, usually a part of a [Config].
type value struct {
	// read sets the variable from n. It reports problems under the path key.
	read func(n *yaml.Node, key string)
	// show returns the variable as [Config.YAML] writes it.
	show func() any
	// variable points to the variable. For a mapping, it lists the variables of its fields.
	variable any
	// form is the type in the manual.
	form string
	// fields are the keys of a mapping or, with isList, those of each item.
	fields []field
	isList bool
}

// bind returns a value that read stores in out, and that is shown as it is.
func bind[T any](out *T, form string, read func(n *yaml.Node, key string)) value {
	return value{read: read, show: func() any { return *out }, variable: out, form: form}
}

// readBy returns a value that is the result of read.
func readBy[T any](out *T, read func(n *yaml.Node, key string) T) value {
	return bind(out, "", func(n *yaml.Node, key string) { *out = read(n, key) })
}

// shownAs returns v with another way to show it.
func (v value) shownAs(show func() any) value {
	v.show = show
	return v
}

// then returns a value that calls finish after it is read, even if it has problems.
func (v value) then(finish func(n *yaml.Node, key string)) value {
	read := v.read
	v.read = func(n *yaml.Node, key string) {
		read(n, key)
		finish(n, key)
	}
	return v
}

// ifValid returns a value that calls check after v is read without problems.
func (d *decoder) ifValid(v value, check func(n *yaml.Node, key string)) value {
	read := v.read
	v.read = func(n *yaml.Node, key string) {
		before := len(d.problems)
		read(n, key)
		if len(d.problems) == before {
			check(n, key)
		}
	}
	return v
}

// mapping returns a value that has the given keys and no others.
func (d *decoder) mapping(fields []field) value {
	var variables []any
	for _, f := range fields {
		variables = append(variables, f.value.variable)
	}
	return value{
		read:     func(n *yaml.Node, key string) { d.readMapping(n, key, fields) },
		show:     func() any { return showMapping(fields) },
		variable: variables,
		fields:   fields,
	}
}

// list returns the value for a YAML list, which is stored in out. Each item starts from the defaults in initial.
//
// A value is bound to one variable, but a list has any number of items. So declare is called once, for a scratch
// variable, and each item passes through that variable when it is read or shown. While an item is being read, out
// has the items before it.
func list[T any](d *decoder, out *[]T, initial T, declare func(*T) value) value {
	current := initial
	item := declare(&current)
	read := func(n *yaml.Node, key string) {
		d.items(n, key, func(n *yaml.Node, key string) {
			current = initial
			item.read(n, key)
			*out = append(*out, current)
		})
	}
	show := func() any {
		var all []any
		for _, current = range *out {
			all = append(all, item.show())
		}
		return all
	}
	return value{read: read, show: show, variable: out, fields: item.fields, isList: true}
}

// optional returns the value for a section that may be absent, in which case *out stays nil. Otherwise the section
// starts from the defaults in initial. Like [list], it works through a scratch variable.
func optional[T any](out **T, initial T, declare func(*T) value) value {
	current := initial
	section := declare(&current)
	read := func(n *yaml.Node, key string) {
		current = initial
		section.read(n, key)
		*out = new(current)
	}
	show := func() any {
		if *out == nil {
			return nil
		}
		current = **out
		return section.show()
	}
	return value{read: read, show: show, variable: out, fields: section.fields}
}
