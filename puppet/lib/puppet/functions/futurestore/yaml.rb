# frozen_string_literal: true

require 'yaml'

# Formats settings as a Futurestore configuration file.
Puppet::Functions.create_function(:'futurestore::yaml') do
  dispatch :yaml do
    param 'Hash', :settings
    return_type 'String'
  end

  # Ruby writes YAML 1.1, and Futurestore reads 1.2. Only what would be misread differs from YAML.dump, because a changed file restarts a server.
  def yaml(settings)
    data = unshared(settings)
    builder = Psych::Visitors::YAMLTree.create
    builder << data
    stream = builder.tree
    quote_misread(stream.children.first.root, data)
    text = stream.yaml.gsub(misread_characters) { |characters| escape(characters) }
    "# Puppet writes this file.\n#{text.delete_prefix("---\n")}"
  end

  # An object that occurs twice would become an alias, which Futurestore refuses.
  def unshared(data)
    case data
    when Hash then data.to_h { |name, value| [unshared(name), unshared(value)] }
    when Array then data.map { |value| unshared(value) }
    when String then utf8(data)
    when Integer, Float, true, false, nil then data
    else refuse("a #{data.class.name.split('::').last}: use only strings, numbers, booleans, arrays and hashes")
    end
  end

  def utf8(string)
    text = String.new(string, encoding: 'UTF-8')
    text.valid_encoding? ? text : refuse('a string that is not UTF-8')
  end

  def refuse(what)
    raise Puppet::ParseError, "Futurestore's settings cannot contain #{what}"
  end

  def quote_misread(node, data)
    case data
    when Hash then node.children.zip(data.to_a.flatten(1)) { |child, value| quote_misread(child, value) }
    when Array then node.children.zip(data) { |child, value| quote_misread(child, value) }
    when String
      return unless misread?(node, data)

      node.style = Psych::Nodes::Scalar::DOUBLE_QUOTED
      node.quoted = true
    end
  end

  def misread?(node, text)
    # Only YAML 1.1 has these line breaks, and a block of blanks has no line that shows its indentation.
    return true if text.match?(misread_characters) || text.match?(/[\u0085\u2028\u2029]|\A\s*\n\s*\z/)

    number = /\A(?:[-+]?(?:\.\d+|\d+(?:\.\d*)?)(?:[eE][-+]?\d+)?|0o[0-7]+|0x\h+)\z/
    typographic_quote = /\A[\u2018-\u201f\u00ab\u00bb\u2039\u203a]/
    node.style == Psych::Nodes::Scalar::PLAIN && (text.match?(number) || text.match?(typographic_quote))
  end

  # Futurestore takes these for damage from a chat or a web page, unless they are escaped: unusual spaces, invisible characters, and
  # joiners after Latin text, such as an escape.
  def misread_characters
    /(?:(?! )\p{Zs}|(?![\u200c\u200d])\p{Cf}|(?<![^\u0000-\u024f])[\u200c\u200d])[\u200c\u200d]*/
  end

  def escape(characters)
    characters.codepoints.map { |code| format('\U%08X', code) }.join
  end
end
