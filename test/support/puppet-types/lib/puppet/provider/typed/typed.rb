# frozen_string_literal: true

class Puppet::Provider::Typed::Typed
  def canonicalize(_context, resources)
    resources.map { |resource| resource.merge(word: resource[:word].upcase) }
  end

  def get(_context)
    []
  end

  def set(_context, changes)
    changes.each { |path, change| File.write(path, change[:should][:word]) }
  end
end
