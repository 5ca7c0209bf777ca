// Finds the channels of a graph that can only be removed together: those that meet in an addition, for example.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "models/compress/layers.h"
#include "models/model/graph.h"

namespace tideline::compression {

// Layers are indices into the list given to find_channel_groups(); nodes are indices into the graph.
struct ChannelGroup {
  // A layer that sums over the channels.
  struct Reader {
    std::size_t layer = 0;
    std::size_t run = 0;  // as in ChannelView
  };
  // An initialiser with one slice for each channel: a bias, a scale, a slope.
  struct Parameter {
    int node = 0;
    int input = 0;
    std::size_t axis = 0;
  };

  std::size_t channels = 0;
  std::vector<std::size_t> writers;  // layers that output the channels, depthwise convolutions included
  std::vector<Reader> readers;
  std::vector<Parameter> parameters;
  std::vector<int> flattens;  // Reshape and Squeeze nodes that act as Flatten, but may name the number of channels
  std::string obstacle;       // why the channels must stay; empty: they may go
};

// Each layer is a writer of exactly one group. `measured`: the same graph with the probe's shapes.
std::vector<ChannelGroup> find_channel_groups(const onnx::GraphProto& graph, std::span<const Layer> layers,
                                              const Graph& measured);

}  // namespace tideline::compression
