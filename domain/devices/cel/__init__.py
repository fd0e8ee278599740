"""Device selectors in the Common Expression Language (decision 0040).

Start with `selector.py`. A text goes through `lexer`, `parser`, `checker` and `compiler`.

docs/reference/compatibility.md has the main differences from Kubernetes. These are the corner cases:

- A few type errors, such as `[].max() == "a"`, appear only at run time. Some errors have other words, and
  only the first syntax error or ten type errors are shown. Feature gates are ignored.
- Keys of maps are sorted, and must be strings, bools or numbers.
- A version `in` a list of strings is false, not an error. A quantity without digits, such as `Gi`, is an
  error, not 0.
- An index behind an empty optional is evaluated, so it can fail.
- A device with an invalid value fails only the selectors that can read the value.
"""
