package smrcloud

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

var (
	camelHump  = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	notInUsage = regexp.MustCompile(`[^\pL\pN_-]`)
	// plainResults are not sent as JSON.
	plainResults = []reflect.Type{reflect.TypeFor[string](), reflect.TypeFor[[]byte](), reflect.TypeFor[struct{}]()}
)

// declareTyped derives the usage and the schemas of a command from the types of its handler.
func declareTyped(schemas *jsonvalue.Schemas, usage string, args, result reflect.Type) (*pb.Command, error) {
	fields, err := jsonvalue.ArgumentFields(args)
	if err != nil {
		return nil, err
	}
	words := strings.Fields(usage)
	if len(words) == 1 {
		fields = requiredFirst(fields)
		words = append(words, derivedWords(fields)...)
	}
	if len(words) != len(fields)+1 {
		return nil, fmt.Errorf("it needs a verb, and no words or these: %q", strings.Join(derivedWords(fields), " "))
	}
	declared := &pb.Command{Usage: strings.Join(words, " ")}
	for i, field := range fields {
		schema, err := parameterSchema(schemas, words[i+1], field)
		if err != nil {
			return nil, err
		}
		declared.Parameters = append(declared.Parameters, &pb.Parameter{Name: field.Name, Schema: schema})
	}
	if !slices.Contains(plainResults, result) {
		if declared.ResultSchema, err = schemas.Of(result); err != nil {
			return nil, fmt.Errorf("the result: %w", err)
		}
	}
	return declared, nil
}

func requiredFirst(fields []jsonvalue.Field) []jsonvalue.Field {
	var required, optional []jsonvalue.Field
	for _, field := range fields {
		if field.IsOptional {
			optional = append(optional, field)
		} else {
			required = append(required, field)
		}
	}
	return append(required, optional...)
}

func derivedWords(fields []jsonvalue.Field) []string {
	words := make([]string, len(fields))
	for i, field := range fields {
		name := notInUsage.ReplaceAllString(field.Name, "_")
		words[i] = strings.ToUpper(camelHump.ReplaceAllString(name, "${1}_$2"))
		if field.IsOptional {
			words[i] = "[" + words[i] + "]"
		}
	}
	return words
}

func parameterSchema(schemas *jsonvalue.Schemas, word string, field jsonvalue.Field) (string, error) {
	if strings.HasSuffix(strings.TrimSuffix(word, "]"), "...") {
		if !jsonvalue.IsList(field.Type) {
			return "", fmt.Errorf("%s repeats, but the field %q is not a slice of values", word, field.Name)
		}
		field.Type = field.Type.Elem()
	} else if strings.HasPrefix(word, "[") != field.IsOptional {
		return "", fmt.Errorf("%s needs brackets if and only if the field %q is optional", word, field.Name)
	}
	return schemas.OfParameter(field)
}
