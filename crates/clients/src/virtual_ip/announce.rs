//! Tells the network that an address is here now, so that nobody waits for an old entry of its cache to expire.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV6};
use std::os::fd::AsRawFd;

use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::sys::socket::{LinkAddr, MsgFlags, sendto};
use socket2::{Domain, Protocol, Socket, Type};

type Mac = [u8; 6];

const BROADCAST: Mac = [0xff; 6];
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);

/// A network interface of this machine.
pub struct Interface {
    pub name: String,
}

impl Interface {
    /// The one that is `named`, or else the one with the machine's `own` address.
    pub fn find(named: Option<&str>, own: IpAddr) -> io::Result<Self> {
        let has_own = |entry: &InterfaceAddress| {
            let v4 = entry
                .address
                .and_then(|any| Some(any.as_sockaddr_in()?.ip().into()));
            let v6 = entry
                .address
                .and_then(|any| Some(any.as_sockaddr_in6()?.ip().into()));
            v4.or(v6) == Some(own)
        };
        let found = getifaddrs()?.find(|entry| match named {
            Some(name) => entry.interface_name == name,
            None => has_own(entry),
        });
        let missing = || match named {
            Some(name) => {
                format!("there is no interface {name}; correct endpoint.virtualIP.interface")
            }
            None => format!("no interface has {own}; set endpoint.virtualIP.interface"),
        };
        let name = found
            .ok_or_else(|| io::Error::other(missing()))?
            .interface_name;
        // The label of an alias, such as `eth0:1`.
        let name = name.split(':').next().unwrap_or_default().to_owned();
        Ok(Self { name })
    }

    /// Looked up each time: a bond may change its hardware address.
    fn link(&self) -> io::Result<(LinkAddr, Mac)> {
        let mut own = getifaddrs()?.filter(|entry| entry.interface_name == self.name);
        let link = own.find_map(|entry| entry.address?.as_link_addr().copied());
        let link = link.and_then(|link| Some((link, link.addr()?)));
        link.ok_or_else(|| io::Error::other(format!("{} has no hardware address", self.name)))
    }
}

/// Announces `address` on an interface that has it.
pub fn announce(address: IpAddr, interface: &Interface) -> io::Result<()> {
    let (link, mac) = interface.link()?;
    match address {
        IpAddr::V4(address) => {
            let socket = Socket::new(Domain::PACKET, Type::RAW, None)?;
            // Some devices learn only from requests, and others only from replies.
            for operation in [1, 2] {
                let frame = arp(operation, address, mac);
                sendto(socket.as_raw_fd(), &frame, &link, MsgFlags::MSG_DONTWAIT)?;
            }
        }
        IpAddr::V6(address) => {
            let socket = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6))?;
            socket.set_multicast_hops_v6(255)?;
            socket.set_nonblocking(true)?;
            let index = u32::try_from(link.ifindex()).map_err(io::Error::other)?;
            let everybody = SocketAddrV6::new(ALL_NODES, 0, 0, index);
            socket.send_to(&advertisement(address, mac), &everybody.into())?;
        }
    }
    Ok(())
}

/// An Ethernet frame with a gratuitous ARP packet (RFC 5944, 4.6).
fn arp(operation: u8, address: Ipv4Addr, mac: Mac) -> Vec<u8> {
    let of_ipv4_over_ethernet = [0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, operation];
    let sender = [&mac[..], &address.octets()].concat();
    [
        &BROADCAST[..],
        &mac,
        &of_ipv4_over_ethernet,
        &sender,
        &sender,
    ]
    .concat()
}

/// An unsolicited neighbour advertisement that overrides (RFC 4861, 7.2.6). The kernel fills in the checksum.
fn advertisement(address: Ipv6Addr, mac: Mac) -> Vec<u8> {
    let (header, link_layer_option) = ([136, 0, 0, 0, 0x20, 0, 0, 0], [2, 1]);
    [&header[..], &address.octets(), &link_layer_option, &mac].concat()
}
