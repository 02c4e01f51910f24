# A system that all the modules support, and the versions of programs that the sandbox only pretends to have.
os:
  name: Debian
  family: Debian
  architecture: amd64
  release: { major: '12', full: '12.0' }
  distro: { codename: bookworm }
  selinux: { enabled: false }
networking: { hostname: node, domain: test, fqdn: node.test, ip: 192.0.2.1 }
fqdn: node.test
ipaddress: 192.0.2.1
service_provider: systemd
iptables_version: 1.8.9
ip6tables_version: 1.8.9
mysqld_version: mysqld Ver 10.11.6-MariaDB
mysql_version: 10.11.6
nginx_version: 1.22.1
haproxy_version: 2.6.12
