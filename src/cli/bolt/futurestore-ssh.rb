#!/bin/sh
ruby=/opt/puppetlabs/bolt/bin/ruby
[ -x "$ruby" ] || ruby=ruby
exec "$ruby" --disable=gems,rubyopt -x "$0" "$@"
#!ruby
# Stands in for ssh and scp under Bolt's native-ssh transport.
#
# Bolt starts this program six times for one task, so it only forwards the call to `futurestore bolt serve`, which it starts once for each
# Bolt process. It is Ruby, which comes with Bolt and starts in a third of the time of Node.js. call-server.ts describes the frames.
require 'socket.so' # The Ruby half of the library would double the start-up time.

def give_up(message)
  $stderr.write("futurestore: #{message}\n")
  exit!(255)
end

def private_directory
  base = [ENV['XDG_RUNTIME_DIR'], ENV['TMPDIR']].find { |path| path && File.directory?(path) && File.owned?(path) } || '/tmp'
  directory = File.expand_path("futurestore-bolt-#{Process.euid}-#{Process.ppid}", base)
  begin
    Dir.mkdir(directory, 0o700)
  rescue Errno::EEXIST
    found = File.lstat(directory)
    unless found.directory? && found.owned? && (found.mode & 0o077).zero?
      give_up("#{directory} is not a private directory of this user: remove it, or set TMPDIR to a directory of your own")
    end
  end
  directory
end

# A socket's path is limited to about 100 bytes, so it is relative.
def connect(directory)
  Dir.chdir(directory) { UNIXSocket.new('socket') }
rescue Errno::ENOENT, Errno::ECONNREFUSED
  nil
end

def command
  beside = File.expand_path('futurestore', File.dirname($0))
  File.executable?(beside) ? beside : File.expand_path('futurestore.js', File.dirname(File.realpath($0)))
end

# The server inherits a socket that is already listening, so calls queue up while it starts, and fail if it does not.
def start_server(directory)
  File.open("#{directory}/lock", File::RDWR | File::CREAT, 0o600) do |lock|
    lock.flock(File::LOCK_EX)
    socket = connect(directory)
    return socket if socket

    File.unlink("#{directory}/socket") if File.exist?("#{directory}/socket")
    listener = Dir.chdir(directory) { UNIXServer.new('socket') }
    socket = connect(directory)
    streams = { in: File::NULL, out: File::NULL, err: ["#{directory}/errors", 'w', 0o600], 3 => listener }
    Process.spawn(command, 'bolt', 'serve', directory, Process.ppid.to_s, streams.merge(pgroup: true))
    listener.close
    socket
  end
end

# Bolt closes standard input only if it has written something, so nothing waits for this thread.
def forward_input(socket)
  Thread.new do
    loop do
      bytes = $stdin.readpartial(65_536)
      socket.write([bytes.bytesize].pack('N'), bytes)
    rescue EOFError
      socket.write([0].pack('N'))
      break
    end
  rescue IOError, SystemCallError
    nil # The call has finished.
  end
end

def read_exactly(socket, size)
  bytes = socket.read(size)
  raise EOFError unless bytes&.bytesize == size

  bytes
end

def call(directory, socket)
  request = ARGV.map(&:b).join("\0")
  socket.write([request.bytesize].pack('N'), request)
  forward_input(socket)
  loop do
    kind, number = read_exactly(socket, 5).unpack('CN')
    exit!(number) if kind.zero?
    (kind == 1 ? $stdout : $stderr).write(read_exactly(socket, number))
  end
rescue EOFError, Errno::ECONNRESET, Errno::EPIPE
  errors = File.exist?("#{directory}/errors") ? File.read("#{directory}/errors") : ''
  give_up("futurestore bolt serve has stopped, so the outcome is unknown: see futurestore plan list bolt\n#{errors}".strip)
end

give_up('futurestore-ssh is meant to be started by Bolt: run futurestore bolt setup in a Bolt project') if ARGV.size < 2
trap('INT') { exit!(255) }
[$stdin, $stdout, $stderr].each(&:binmode)
$stdout.sync = true
begin
  directory = private_directory
  call(directory, connect(directory) || start_server(directory))
rescue SystemCallError => e
  give_up("cannot start or reach futurestore bolt serve: #{e.message}")
end
