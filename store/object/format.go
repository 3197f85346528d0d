package object

import (
	"fmt"
	"maps"
	"reflect"
	"strconv"
	"sync"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// Format is a format level: the set of kinds and fields that a version of Skep can decode.
//
// Decoding is strict, so a manager stops at a kind or field that it does not know. The swarm
// therefore has a level, and stores nothing above it. A field that is new in a level has the tag
// format:"LEVEL" and is omitted while it is empty; a new kind has that tag on its ID. A field that also has
// the tag lowered can be used at any level, because package migration gives it another form below its own.
type Format uint

const (
	// BaseFormat is the lowest level that this program writes, and that of a new swarm. The previous release reads it.
	// State of a lower level still opens, and gets this one with the first change.
	BaseFormat Format = 6
	// CurrentFormat is the highest level that this program can decode.
	CurrentFormat Format = 7
)

// WithFormat returns a copy of a node's engine labels that reports [CurrentFormat].
func WithFormat(labels map[string]string) map[string]string {
	with := map[string]string{}
	maps.Copy(with, labels)
	with[labelspec.Format] = strconv.Itoa(int(CurrentFormat))
	return with
}

// FormatOf returns the level that a node's description reports, or [BaseFormat] if it reports none.
func FormatOf(d *swarm.NodeDescription) Format {
	text, reported := d.Engine.Labels[labelspec.Format]
	if !reported {
		return BaseFormat
	}
	level, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return BaseFormat
	}
	return Format(level)
}

// Level returns the format level at which the swarm's changes are written. c may be nil.
func (c *Cluster) Level() Format {
	if c == nil {
		return BaseFormat
	}
	return max(c.Format, BaseFormat)
}

// Needs returns the level that a program must have to decode v: that of its newest field that is
// not empty.
func Needs(v any) Format { return needs(reflect.ValueOf(v)) }

func needs(v reflect.Value) Format {
	level := BaseFormat
	if !v.IsValid() || !hasLevels(v.Type()) {
		return level
	}
	switch v.Kind() {
	case reflect.Pointer:
		return needs(v.Elem())
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && !value.IsZero() {
				level = max(level, levelOf(field), needs(value))
			}
		}
	default: // a slice, an array or a map
		for _, element := range v.Seq2() {
			level = max(level, needs(element))
		}
	}
	return level
}

// Lower empties the fields of o that are above a level. A loop calls it on its draft of an object,
// so that it goes on working, without what those fields add, until the swarm's level is raised.
// The draft must share nothing with a stored object.
func Lower(o Object, level Format) { lower(reflect.ValueOf(o), level) }

func lower(v reflect.Value, level Format) {
	if !v.IsValid() || !hasLevels(v.Type()) {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		lower(v.Elem(), level)
	case reflect.Struct:
		for field, value := range v.Fields() {
			switch {
			case !field.IsExported():
			case levelOf(field) > level:
				value.SetZero()
			default:
				lower(value, level)
			}
		}
	case reflect.Map:
		for key, element := range v.Seq2() {
			settable := reflect.New(element.Type()).Elem()
			settable.Set(element)
			lower(settable, level)
			v.SetMapIndex(key, settable)
		}
	default: // a slice or an array
		for _, element := range v.Seq2() {
			lower(element, level)
		}
	}
}

// levelOf returns the level that a swarm must have to store a field.
func levelOf(f reflect.StructField) Format {
	text, tagged := f.Tag.Lookup("format")
	_, isLowered := f.Tag.Lookup("lowered")
	if !tagged || isLowered {
		return BaseFormat
	}
	level, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		panic(fmt.Sprintf("field %s has the invalid format level %q", f.Name, text))
	}
	return Format(level)
}

// leveled caches hasLevels by type, so that objects without new fields cost one lookup.
var leveled sync.Map

// hasLevels reports whether a field above [BaseFormat] can be reached from t. Stored types are
// not recursive.
func hasLevels(t reflect.Type) bool {
	if known, ok := leveled.Load(t); ok {
		return known.(bool)
	}
	has := false
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		has = hasLevels(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			has = has || f.IsExported() && (levelOf(f) > BaseFormat || hasLevels(f.Type))
		}
	default:
	}
	leveled.Store(t, has)
	return has
}

// FormatStatus is the reply to GET /skep/format.
type FormatStatus struct {
	// Level is the swarm's, Highest that of the manager that replies.
	Level, Highest Format
	Nodes          []NodeFormat
	// NeverOlder is set if this manager began with its present level and no node has a lower one, so that there is no
	// version to go back to.
	NeverOlder bool `json:",omitempty"`
}

// NodeFormat is the level that a node reported last.
type NodeFormat struct {
	ID, Name, Version string
	Role              swarm.NodeRole
	Level             Format
}
