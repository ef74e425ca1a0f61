# Three OpenStack servers that boot from Seedbed's user data. This example has never been applied against a cloud.
#
# The order is the same everywhere: reserve the addresses, give them to the ControlPlane, and create the servers from its Secrets.
# You provide the load balancer, security groups, and a seed that watches the namespace. KUBE_CONFIG_PATH names the
# seed's kubeconfig.
#
# Terraform's state will contain the user data, and so the cluster's keys. Encrypt it.

terraform {
  required_providers {
    kubernetes = { source = "hashicorp/kubernetes", version = "~> 2.30" }
    openstack  = { source = "terraform-provider-openstack/openstack", version = "~> 3.0" }
  }
}

variable "endpoint" {
  description = "DNS name or address of a load balancer for port 6443 of the servers"
  type        = string
}

variable "network_id" {
  description = "A network that the seed's pods can reach"
  type        = string
}

variable "security_group_ids" {
  description = "Groups that open the ports in docs/networking.md"
  type        = set(string)
}

variable "image" {
  description = "An Ubuntu cloud image, 22.04 or later"
  type        = string
}

variable "flavor" {
  description = "A flavor with at least 2 GiB of memory"
  type        = string
}

variable "key_pair" {
  description = "Your SSH key. Seedbed adds no login"
  type        = string
}

locals {
  name      = "prod"
  namespace = "clusters"
  machines  = toset(["cp-1", "cp-2", "cp-3"])
}

# 1. Certificates and etcd's peer URLs contain the addresses, so these come first. A port outlives its server.
resource "openstack_networking_port_v2" "machine" {
  for_each           = local.machines
  name               = "${local.name}-${each.key}"
  network_id         = var.network_id
  security_group_ids = var.security_group_ids
}

# 2. The operator publishes the user data.
resource "kubernetes_manifest" "control_plane" {
  manifest = {
    apiVersion = "seedbed.dev/v1alpha1"
    kind       = "ControlPlane"
    metadata   = { name = local.name, namespace = local.namespace }
    spec = {
      preset   = "v0.4"
      version  = "v1.37.4"
      endpoint = { host = var.endpoint }
      machines = [for name in local.machines : {
        name    = name
        address = openstack_networking_port_v2.machine[name].all_fixed_ips[0]
      }]
      machineConfig = {
        format          = "CloudConfig"
        sizeBudgetBytes = 49000 # OpenStack takes 64 KiB of base64.
      }
    }
  }

  wait {
    condition {
      type   = "MachineConfigsPublished"
      status = "True"
    }
  }
}

data "kubernetes_secret_v1" "user_data" {
  for_each   = local.machines
  depends_on = [kubernetes_manifest.control_plane]

  metadata {
    name      = "${local.name}-${each.key}"
    namespace = local.namespace
  }
}

# 3. The servers boot from it, in any order.
resource "openstack_compute_instance_v2" "machine" {
  for_each    = local.machines
  name        = each.key
  image_name  = var.image
  flavor_name = var.flavor
  key_pair    = var.key_pair
  user_data   = data.kubernetes_secret_v1.user_data[each.key].data["value"]

  network {
    port = openstack_networking_port_v2.machine[each.key].id
  }

  # The user data changes once etcd has started, and again with renewals and changes of the spec. Without this, the next apply
  # would replace all servers at once, and the cluster's data would be lost.
  lifecycle {
    ignore_changes = [user_data]
  }
}
