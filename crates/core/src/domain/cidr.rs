//! IP addresses and ranges.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use ipnet::IpNet;

/// Whether a machine can have this address, and others can reach it there.
pub fn is_of_a_machine(address: IpAddr) -> bool {
    let is_special = match address {
        IpAddr::V4(v4) => {
            v4.is_loopback() || v4.is_link_local() || v4.is_multicast() || v4.is_broadcast()
        }
        // No machine has an IPv4-mapped address.
        IpAddr::V6(v6) => {
            v6.is_loopback()
                || v6.is_multicast()
                || v6.is_unicast_link_local()
                || v6.to_ipv4_mapped().is_some()
        }
    };
    !is_special && !address.is_unspecified()
}

/// Whether the internet may have a route to this address.
#[doc(hidden)]
pub fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => {
            // Those of carriers' NATs and mesh VPNs, and those of labs.
            let is_reserved = matches!(v4.octets(), [100, 64..128, ..] | [198, 18 | 19, ..]);
            !(is_reserved || v4.is_private() || v4.is_loopback() || v4.is_link_local())
        }
        IpAddr::V6(v6) => matches!(v6.segments(), [0x2000..0x4000, ..]),
    }
}

/// An address range in CIDR notation whose host bits are zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cidr(IpNet);

/// Why a text is not a range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CidrError {
    /// The text is not in CIDR notation, has an invalid prefix length, or is an IPv4-mapped IPv6 range.
    #[error("{0:?} is not a range; write it as 10.96.0.0/12")]
    Malformed(String),
    /// The text is a list with commas, as kubeadm takes it for dual stack.
    #[error("{0:?} is not one range; use two entries, one per range")]
    Several(String),
    /// The address is not the first of its range, as in `10.96.0.1/12`.
    #[error("{given} has host bits set; write {fixed}")]
    HostBits {
        /// The text as it was given.
        given: String,
        /// The same range with its host bits cleared.
        fixed: String,
    },
}

impl FromStr for Cidr {
    type Err = CidrError;

    fn from_str(text: &str) -> Result<Self, CidrError> {
        if text.contains(',') {
            return Err(CidrError::Several(text.to_owned()));
        }
        let malformed = || CidrError::Malformed(text.to_owned());
        let net: IpNet = text.parse().map_err(|_| malformed())?;
        // Kubernetes treats an IPv4-mapped range as IPv4.
        if matches!(net, IpNet::V6(net) if net.addr().to_ipv4_mapped().is_some()) {
            return Err(malformed());
        }
        if net.addr() != net.network() {
            return Err(CidrError::HostBits {
                given: text.to_owned(),
                fixed: net.trunc().to_string(),
            });
        }
        Ok(Self(net))
    }
}

impl std::fmt::Display for Cidr {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl Cidr {
    /// The `n`th address counted from the network address (0): the API server's service address is
    /// number 1, the DNS service's number 10 (kubeadm's `GetIndexedIP`). `None` beyond the range.
    pub fn nth_address(&self, n: u32) -> Option<IpAddr> {
        let address = match self.0.network() {
            IpAddr::V4(base) => IpAddr::V4(Ipv4Addr::from(u32::from(base).checked_add(n)?)),
            IpAddr::V6(base) => {
                IpAddr::V6(Ipv6Addr::from(u128::from(base).checked_add(u128::from(n))?))
            }
        };
        self.0.contains(&address).then_some(address)
    }

    /// Whether the range is IPv6.
    pub fn is_ipv6(&self) -> bool {
        matches!(self.0, IpNet::V6(_))
    }

    /// Number of bits of an address: 32 or 128.
    pub fn address_bits(&self) -> u8 {
        self.0.max_prefix_len()
    }

    /// Number of bits that vary inside the range.
    pub fn host_bits(&self) -> u8 {
        self.0.max_prefix_len() - self.0.prefix_len()
    }

    /// Whether two ranges share an address.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.0.contains(&other.0.network()) || other.0.contains(&self.0.network())
    }

    /// Whether an address lies inside.
    pub fn contains(&self, address: &IpAddr) -> bool {
        self.0.contains(address)
    }
}
