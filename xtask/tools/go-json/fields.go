package main

import (
	"log"
	"reflect"
	"slices"
	"strings"
)

// keptFields limits the structs that have timestamps. Every field that is left out must be one that
// Go omits when it is unset.
var keptFields = map[string][]string{
	"ObjectMeta":                  {"name", "namespace", "labels", "annotations", "finalizers"},
	"PersistentVolumeClaimStatus": {"phase"},
}

type field struct {
	name       string
	goType     reflect.Type
	omitsEmpty bool
}

// fieldRows returns one row of the table for each field.
func fieldRows(structs []reflect.Type) []string {
	var rows []string
	for _, parent := range structs {
		for _, field := range fieldsOf(parent) {
			row := parent.Name() + " " + field.name + " " + typeName(field.goType)
			if !field.omitsEmpty {
				row += " always"
			}
			rows = append(rows, row)
		}
	}
	return rows
}

// collect returns the structs that can be reached from roots, depth first.
func collect(roots ...reflect.Type) []reflect.Type {
	var structs []reflect.Type
	var visit func(reflect.Type)
	visit = func(t reflect.Type) {
		for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct || isScalar(t) || slices.Contains(structs, t) {
			return
		}
		if slices.ContainsFunc(structs, func(other reflect.Type) bool { return other.Name() == t.Name() }) {
			log.Fatalf("two structs are named %s", t.Name())
		}
		if _, ok := reflect.PointerTo(t).MethodByName("MarshalJSON"); ok {
			log.Fatalf("the table cannot describe the custom encoding of %s", t.Name())
		}
		structs = append(structs, t)
		for _, field := range fieldsOf(t) {
			visit(field.goType)
		}
	}
	for _, root := range roots {
		visit(root)
	}
	return structs
}

// fieldsOf lists the fields of a struct, with those of embedded structs in their place.
func fieldsOf(parent reflect.Type) []field {
	var fields []field
	for declared := range parent.Fields() {
		name, options, _ := strings.Cut(declared.Tag.Get("json"), ",")
		if kept, isLimited := keptFields[parent.Name()]; isLimited && !slices.Contains(kept, name) {
			continue
		}
		switch {
		case declared.Anonymous && name == "":
			fields = append(fields, fieldsOf(declared.Type)...)
		case name != "" && name != "-" && (options == "" || options == "omitempty"):
			fields = append(fields, field{name, declared.Type, options == "omitempty"})
		default:
			log.Fatalf("the table cannot describe the tag of %s.%s", parent.Name(), declared.Name)
		}
	}
	return fields
}

// isScalar reports whether a struct is encoded as a string or a number.
func isScalar(t reflect.Type) bool {
	return t.Name() == "Quantity" || t.Name() == "IntOrString"
}

func typeName(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return "*" + typeName(t.Elem())
	case reflect.Slice:
		return "[]" + typeName(t.Elem())
	case reflect.Map:
		return "map[]" + typeName(t.Elem())
	case reflect.Struct:
		return t.Name()
	case reflect.Int32, reflect.Int64:
		return "int"
	case reflect.String, reflect.Bool:
		return t.Kind().String()
	}
	log.Fatalf("the table cannot describe the type %s", t)
	return ""
}
