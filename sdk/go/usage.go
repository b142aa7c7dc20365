package smrcloud

import (
	"errors"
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
)

// declareTyped derives the usage and the schemas of a command from the types of its handler.
func declareTyped(schemas *jsonvalue.Schemas, usage string, args, result reflect.Type) (*pb.Command, error) {
	fields, err := jsonvalue.ArgumentFields(args)
	if err != nil {
		return nil, err
	}
	words, err := usageWords(usage, fields)
	if err != nil {
		return nil, err
	}
	declared := &pb.Command{Usage: strings.Join(words, " ")}
	for i, field := range fields {
		schema, err := parameterSchema(schemas, words[i+1], field)
		if err != nil {
			return nil, err
		}
		declared.Parameters = append(declared.Parameters, &pb.Parameter{Name: field.Name, Schema: schema})
	}
	if result != reflect.TypeFor[string]() && result != reflect.TypeFor[struct{}]() {
		if declared.ResultSchema, err = schemas.Of(result); err != nil {
			return nil, fmt.Errorf("the result: %w", err)
		}
	}
	return declared, nil
}

// usageWords returns the verb, and a word for each field.
func usageWords(usage string, fields []jsonvalue.Field) ([]string, error) {
	words := strings.Fields(usage)
	switch len(words) {
	case 0:
		return nil, errors.New("it has no verb")
	case 1:
		return slices.Concat(words, derivedWords(fields)), nil
	case len(fields) + 1:
		return words, nil
	}
	return nil, fmt.Errorf("the arguments of its handler are %q", strings.Join(derivedWords(fields), " "))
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
	return schemas.OfField(field)
}
