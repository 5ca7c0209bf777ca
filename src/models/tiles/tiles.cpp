#include "models/tiles/tiles.h"

#include <algorithm>
#include <cstring>
#include <limits>
#include <map>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/onnx_nodes.h"
#include "models/tiles/picture_part.h"

namespace tideline {
namespace {

constexpr const char* kRow = "tile.row";
constexpr const char* kColumn = "tile.column";
// The first with Where.
constexpr std::int64_t kMaskOpset = 9;

Error tiles_error(ErrorCode code, std::string message) { return Error{code, std::move(message)}; }

// What a tile needs of a picture.
struct Window {
  TileSpan rows, columns;
  bool operator==(const Window&) const = default;
  auto key() const { return std::tuple(rows.scale, rows.before, rows.length, columns.scale, columns.before, columns.length); }
};

// What the op reads of its input, with `size` points on that side, for `made` of its output. A side that is not cut (scale 0) is
// read whole.
TileSpan read_for(const TileSpan& made, const Reach& reach, std::int64_t size) {
  if (made.scale == 0) return {.scale = 0, .length = size};
  return {.scale = made.scale * reach.stride,
          .before = made.before * reach.stride + reach.padding,
          .length = (made.length - 1) * reach.stride + reach.extent};
}
// Both of them and what lies between. REQUIRES: the same scale.
TileSpan covering(const TileSpan& a, const TileSpan& b) {
  const std::int64_t before = std::max(a.before, b.before);
  return {.scale = a.scale, .before = before, .length = before + std::max(a.length - a.before, b.length - b.before)};
}

// The ONNX model of some blocks, read as a picture that is cut into tiles, and rewritten for one of them.
class TileMaker {
 public:
  explicit TileMaker(PicturePart part) : part_(std::move(part)) {}

  Result<TiledPart> make(const TileGrid& grid) {
    TiledPart tiled{.input = part_.spec_of(graph().input(0).name()), .output = part_.spec_of(graph().output(0).name())};
    TIDELINE_CHECK_OK(cut(grid, tiled));
    TIDELINE_CHECK_OK(spread(tiled));
    measure(tiled);
    rewrite(tiled);
    tiled.onnx = model_.SerializeAsString();
    return tiled;
  }

  Result<std::array<BlockSight, 2>> sight() {
    TiledPart point{.input = part_.spec_of(graph().input(0).name()),
                    .output = part_.spec_of(graph().output(0).name()),
                    .height = 1,
                    .width = 1};
    is_cut_ = {true, true};
    TIDELINE_CHECK_OK(spread(point));
    std::array<BlockSight, 2> sides{BlockSight{.reach = point.rows}, BlockSight{.reach = point.columns}};
    for (std::size_t side = 0; side < 2; ++side) {
      sides[side].read = point.input.shape[side + 2];
      sides[side].made = point.output.shape[side + 2];
    }
    double all = 0;
    for (const onnx::NodeProto& node : graph().node()) {
      const auto made = windows_.find(node.output(0));
      if (is_constant(node) || made == windows_.end()) continue;
      const double flops = part_.flops(node.output(0));
      all += flops;
      for (std::size_t side = 0; side < 2; ++side) {
        const TileSpan& span = side == 0 ? made->second.rows : made->second.columns;
        sides[side].wider += flops * (static_cast<double>(span.length) / static_cast<double>(span.scale) - 1);
      }
    }
    for (BlockSight& side : sides) side.wider = all > 0 ? std::max(side.wider / all, 0.0) : 0;
    return sides;
  }

 private:
  const onnx::GraphProto& graph() const { return part_.graph(); }
  const std::vector<std::int64_t>& shape(const std::string& name) const { return part_.shape(name); }
  bool is_constant(const std::string& name) const { return part_.is_constant(name); }
  bool is_constant(const onnx::NodeProto& node) const { return part_.is_constant(node.output(0)); }
  const OpReach& reach_of(int node) const { return part_.reach(node); }

  Status cut(const TileGrid& grid, TiledPart& tiled) {
    const std::int64_t rows = tiled.output.shape[2];
    const std::int64_t columns = tiled.output.shape[3];
    if (grid.rows < 1 || grid.columns < 1 || grid.rows > rows || grid.columns > columns)
      return tiles_error(ErrorCode::kInvalidArgument,
                         fmt::format("{} x {} tiles of a result with {} x {} points", grid.rows, grid.columns, rows, columns));
    is_cut_ = {grid.rows > 1, grid.columns > 1};
    tiled.height = (rows + grid.rows - 1) / grid.rows;
    tiled.width = (columns + grid.columns - 1) / grid.columns;
    for (std::int64_t row = 0; row < rows; row += tiled.height)
      for (std::int64_t column = 0; column < columns; column += tiled.width)
        tiled.tiles.push_back({std::min(row, rows - tiled.height), std::min(column, columns - tiled.width)});
    return {};
  }

  // From the result back to the input: what each op reads and makes.
  Status spread(TiledPart& tiled) {
    const std::string& output = graph().output(0).name();
    windows_[output] = {.rows = {.scale = is_cut_[0] ? 1 : 0, .length = tiled.height},
                        .columns = {.scale = is_cut_[1] ? 1 : 0, .length = tiled.width}};
    for (int n = graph().node_size() - 1; n >= 0; --n) {
      const onnx::NodeProto& node = graph().node(n);
      if (is_constant(node)) continue;
      std::optional<Window> made;
      for (const std::string& name : node.output())
        if (const auto found = windows_.find(name); found != windows_.end())
          made = made ? covering(*made, found->second) : found->second;
      if (!made) continue;
      for (const std::string& name : node.output()) windows_[name] = *made;
      const OpReach& reach = reach_of(n);
      for (const std::string& name : node.input()) {
        if (is_constant(name)) continue;
        const Window read = window_for(*made, reach, name);
        const auto [found, is_new] = windows_.try_emplace(name, read);
        if (is_new) continue;
        if (found->second.rows.scale != read.rows.scale || found->second.columns.scale != read.columns.scale)
          return tiles_error(ErrorCode::kUnsupported, fmt::format("'{}' is read in two sizes", printable(name)));
        found->second = covering(found->second, read);
      }
    }
    const Window& input = windows_[graph().input(0).name()];
    tiled.rows = input.rows;
    tiled.columns = input.columns;
    return {};
  }
  Window window_for(const Window& made, const OpReach& reach, const std::string& input) const {
    const std::vector<std::int64_t>& size = shape(input);
    return {.rows = read_for(made.rows, reach.sides[0], size[2]), .columns = read_for(made.columns, reach.sides[1], size[3])};
  }
  static Window covering(const Window& a, const Window& b) {
    return {.rows = tideline::covering(a.rows, b.rows), .columns = tideline::covering(a.columns, b.columns)};
  }

  void measure(TiledPart& tiled) const {
    double whole = 0;
    double tile = 0;
    const auto bytes = [&](const std::string& name, bool of_tile) -> Bytes {
      const std::vector<std::int64_t>& all = shape(name);
      const Window& window = windows_.at(name);
      const std::int64_t points = of_tile ? window.rows.length * window.columns.length : all[2] * all[3];
      return static_cast<Bytes>(points * all[1]) * sizeof(float);
    };
    for (int n = 0; n < graph().node_size(); ++n) {
      const onnx::NodeProto& node = graph().node(n);
      const std::string& made = node.output(0);
      if (is_constant(node) || !windows_.contains(made)) continue;
      const std::vector<std::int64_t>& all = shape(made);
      const Window& window = windows_.at(made);
      const double flops = part_.flops(made);
      whole += flops;
      tile += flops * static_cast<double>(window.rows.length * window.columns.length) / static_cast<double>(all[2] * all[3]);
      if (reach_of(n).is_pointwise && node.op_type() != "Concat") continue;
      for (const bool of_tile : {false, true}) {
        Bytes sum = bytes(made, of_tile);
        for (const std::string& name : node.input())
          if (!is_constant(name)) sum += bytes(name, of_tile);
        Bytes& most = of_tile ? tiled.tile_bytes : tiled.whole_bytes;
        most = std::max(most, sum);
      }
    }
    tiled.parameter_bytes = part_.parameter_bytes();
    if (whole > 0) tiled.work = tile * static_cast<double>(tiled.tiles.size()) / whole;
  }

  void rewrite(const TiledPart& tiled) {
    model_ = part_.model();
    const google::protobuf::RepeatedPtrField<onnx::NodeProto> nodes = std::move(*model_.mutable_graph()->mutable_node());
    onnx::GraphProto& graph = *model_.mutable_graph();
    graph.clear_node();
    graph.clear_value_info();
    model_.set_ir_version(std::max<std::int64_t>(model_.ir_version(), 4));
    const Window& input = windows_[graph.input(0).name()];
    set_size(*graph.mutable_input(0), input.rows.length, input.columns.length);
    set_size(*graph.mutable_output(0), tiled.height, tiled.width);
    for (const char* name : {kRow, kColumn}) {
      onnx::ValueInfoProto& value = *graph.add_input();
      value.set_name(name);
      value.mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::FLOAT);
      value.mutable_type()->mutable_tensor_type()->mutable_shape()->add_dim()->set_dim_value(1);
    }
    for (int n = 0; n < nodes.size(); ++n) {
      onnx::NodeProto node = nodes[n];
      const auto made = windows_.find(node.output(0));
      if (!is_constant(node)) {
        if (made == windows_.end()) continue;
        const OpReach& reach = reach_of(n);
        const bool is_masked = (is_cut_[0] && reach.sides[0].pads()) || (is_cut_[1] && reach.sides[1].pads());
        for (std::string& name : *node.mutable_input()) {
          if (is_constant(name)) continue;
          const Window read = window_for(made->second, reach, name);
          std::string source = name;
          name = sliced(source, read);
          if (is_masked) name = masked(source, name, read, reach.pads_lowest);
        }
        if (!reach.is_pointwise) set_padding(node, reach);
      }
      *graph.add_node() = std::move(node);
    }
    if (part_.opset() < kMaskOpset) raise_opset();
  }

  // Of the ops that can be tiled, only BatchNormalization changed from opset 7 to 9: it lost an attribute.
  void raise_opset() {
    for (onnx::OperatorSetIdProto& opset : *model_.mutable_opset_import())
      if (opset.domain().empty() || opset.domain() == "ai.onnx") opset.set_version(kMaskOpset);
    for (onnx::NodeProto& node : *model_.mutable_graph()->mutable_node()) {
      if (node.op_type() != "BatchNormalization") continue;
      auto& attributes = *node.mutable_attribute();
      attributes.erase(
          std::remove_if(attributes.begin(), attributes.end(), [](const auto& one) { return one.name() == "spatial"; }),
          attributes.end());
    }
  }

  static void set_size(onnx::ValueInfoProto& value, std::int64_t rows, std::int64_t columns) {
    onnx::TensorShapeProto& shape = *value.mutable_type()->mutable_tensor_type()->mutable_shape();
    shape.mutable_dim(2)->set_dim_value(rows);
    shape.mutable_dim(3)->set_dim_value(columns);
  }
  // Of the sides that are not cut alone: on the others the masks pad.
  void set_padding(onnx::NodeProto& node, const OpReach& reach) const {
    std::vector<std::int64_t> pads;
    for (const bool at_end : {false, true})
      for (const std::size_t side : {0, 1})
        pads.push_back(is_cut_[side] ? 0 : at_end ? reach.sides[side].padding_end : reach.sides[side].padding);
    leave_out_padding(node);
    set_attribute(node, "pads", pads);
  }

  onnx::NodeProto& add(const char* type, const std::vector<std::string>& inputs, const std::string& output) {
    return add_node(*model_.mutable_graph(), type, inputs, output);
  }
  std::string fresh_name() {
    std::string name;
    do name = fmt::format("tile.{}", next_name_++);
    while (part_.spec_of(name).dtype != DType::kUndefined);
    return name;
  }
  template <class Number>
  std::string constant(const std::vector<Number>& values, const std::vector<std::int64_t>& dims) {
    std::string name = fresh_name();
    add_constant(*model_.mutable_graph(), name, values, dims);
    return name;
  }

  // The part of `name` that an op reads, where a neighbour reads more of it.
  std::string sliced(const std::string& name, const Window& read) {
    const Window& made = windows_.at(name);
    if (made == read) return name;
    std::string& slice = slices_[{name, read.key()}];
    if (!slice.empty()) return slice;
    slice = fresh_name();
    const std::vector<std::int64_t> starts{made.rows.before - read.rows.before, made.columns.before - read.columns.before};
    const std::vector<std::int64_t> ends{starts[0] + read.rows.length, starts[1] + read.columns.length};
    const std::vector<std::int64_t> axes{2, 3};
    if (part_.opset() >= 10) {
      add("Slice", {name, constant(starts, {2}), constant(ends, {2}), constant(axes, {2})}, slice);
    } else {
      onnx::NodeProto& node = add("Slice", {name}, slice);
      set_attribute(node, "starts", starts);
      set_attribute(node, "ends", ends);
      set_attribute(node, "axes", axes);
    }
    return slice;
  }

  // True where a point of the window lies in the picture; along one side.
  std::string inside(const TileSpan& span, std::int64_t size, bool is_row) {
    std::vector<float> places(static_cast<std::size_t>(span.length));
    for (std::size_t i = 0; i < places.size(); ++i) places[i] = static_cast<float>(static_cast<std::int64_t>(i) - span.before);
    const std::vector<std::int64_t> dims =
        is_row ? std::vector<std::int64_t>{1, 1, span.length, 1} : std::vector<std::int64_t>{1, 1, 1, span.length};
    const std::string begin = fresh_name(), place = fresh_name(), after = fresh_name(), before = fresh_name();
    std::string both = fresh_name();
    add("Mul", {is_row ? kRow : kColumn, constant(std::vector<float>{static_cast<float>(span.scale)}, {1})}, begin);
    add("Add", {constant(places, dims), begin}, place);
    add("Greater", {place, constant(std::vector<float>{-0.5F}, {1})}, after);
    add("Less", {place, constant(std::vector<float>{static_cast<float>(size) - 0.5F}, {1})}, before);
    add("And", {after, before}, both);
    return both;
  }

  // `name`, which is `read` of `whole`, with what padding has beyond the border of the picture. The padding is selected, not
  // multiplied in: outside the picture earlier ops may have produced infinity or NaN.
  std::string masked(const std::string& whole, const std::string& name, const Window& read, bool lowest) {
    const std::vector<std::int64_t>& size = shape(whole);
    std::string& mask = masks_[{size[2], size[3], read.key()}];
    if (mask.empty()) {
      mask = fresh_name();
      const std::string rows = is_cut_[0] ? inside(read.rows, size[2], true) : "";
      const std::string columns = is_cut_[1] ? inside(read.columns, size[3], false) : "";
      if (!rows.empty() && !columns.empty())
        add("And", {rows, columns}, mask);
      else
        mask = rows + columns;
    }
    std::string& made = masked_[{name, lowest}];
    if (!made.empty()) return made;
    made = fresh_name();
    add("Where", {mask, name, constant(std::vector<float>{lowest ? std::numeric_limits<float>::lowest() : 0}, {1})}, made);
    return made;
  }

  const PicturePart part_;
  onnx::ModelProto model_;        // of a tile, in the end
  std::array<bool, 2> is_cut_{};  // rows, columns
  std::map<std::string, Window> windows_;
  int next_name_ = 0;
  using WindowKey = decltype(Window{}.key());
  std::map<std::pair<std::string, WindowKey>, std::string> slices_;
  std::map<std::tuple<std::int64_t, std::int64_t, WindowKey>, std::string> masks_;
  std::map<std::pair<std::string, bool>, std::string> masked_;
};

// Copies the rows that `span` of a side has in common with a picture of `size` points: from where in it, to where in the window.
struct Shared {
  std::int64_t in_whole = 0;
  std::int64_t in_window = 0;
  std::int64_t length = 0;
};
Shared shared_part(const TileSpan& span, std::int64_t tile, std::int64_t size) {
  const std::int64_t begin = span.scale * tile - span.before;
  const std::int64_t first = std::clamp<std::int64_t>(begin, 0, size);
  return {first, first - begin, std::clamp<std::int64_t>(begin + span.length, first, size) - first};
}

// The group that starts with `block`, if it can be divided.
std::optional<PicturePart> group_at(const Model& model, const Chain& chain, std::uint32_t block) {
  const std::uint32_t last = end_of_group(chain, block);
  // Before its weights are copied.
  for (const Cut* cut : {&chain.cuts[block], &chain.cuts[last + 1]})
    if (cut->tensors.size() != 1 || cut->tensors.front().shape.size() != 4) return std::nullopt;
  auto part = PicturePart::make(model, chain, block, last);
  return part ? std::optional(std::move(*part)) : std::nullopt;
}

}  // namespace

Result<TiledPart> make_tiles(const Model& model, const Chain& chain, std::uint32_t first_block, std::uint32_t last_block,
                             const TileGrid& grid) {
  TIDELINE_TRY(PicturePart part, PicturePart::make(model, chain, first_block, last_block));
  return TileMaker(std::move(part)).make(grid);
}

std::uint32_t end_of_group(const Chain& chain, std::uint32_t block) {
  while (block + 1 < chain.output_cut() && chain.cuts[block + 1].tensors.size() > 1) ++block;
  return block;
}

std::uint32_t first_tiled_block(const Model& model, const Chain& chain) {
  const std::uint32_t first_op = chain.input_cut();
  std::uint32_t first = first_op;
  for (std::uint32_t block = first_op; block < chain.output_cut(); block = end_of_group(chain, block) + 1) {
    const std::optional<PicturePart> part = group_at(model, chain, block);
    if (!part) first = end_of_group(chain, block) + 1;
    for (int op = 0; part && op < part->graph().node_size(); ++op)
      if (!part->reach(op).is_pointwise) return first;
  }
  return first_op;
}

std::optional<std::uint32_t> last_tiled_block(const Model& model, const Chain& chain, std::uint32_t first_block) {
  std::optional<std::uint32_t> last;
  for (std::uint32_t block = first_block; block < chain.output_cut() && group_at(model, chain, block); block = *last + 1)
    last = end_of_group(chain, block);
  return last;
}

std::vector<GroupSight> sight_of(const Model& model, const Chain& chain, std::uint32_t first_block) {
  std::vector<GroupSight> groups;
  for (std::uint32_t block = first_block; block < chain.output_cut(); block = groups.back().last_block + 1) {
    std::optional<PicturePart> part = group_at(model, chain, block);
    if (!part) break;
    const auto sight = TileMaker(std::move(*part)).sight();
    if (!sight) break;
    groups.push_back({end_of_group(chain, block), *sight});
  }
  return groups;
}

std::vector<Tensor> tile_inputs(const TiledPart& part, const Tile& tile, std::span<const std::byte> input) {
  const std::int64_t channels = part.input.shape[1];
  const std::int64_t rows = part.input.shape[2];
  const std::int64_t columns = part.input.shape[3];
  const Shared down = shared_part(part.rows, tile.row, rows);
  const Shared across = shared_part(part.columns, tile.column, columns);
  Tensor region{
      .spec = {.name = part.input.name, .dtype = DType::kFloat32, .shape = {1, channels, part.rows.length, part.columns.length}},
      .data = {}};
  region.data = Buffer(static_cast<std::size_t>(channels * part.rows.length * part.columns.length) * sizeof(float));
  std::memset(region.data.data(), 0, region.data.size());
  for (std::int64_t channel = 0; channel < channels; ++channel)
    for (std::int64_t row = 0; row < down.length; ++row) {
      const std::int64_t to = (channel * part.rows.length + down.in_window + row) * part.columns.length + across.in_window;
      const std::int64_t from = (channel * rows + down.in_whole + row) * columns + across.in_whole;
      std::memcpy(region.data.data() + to * static_cast<std::int64_t>(sizeof(float)),
                  input.data() + from * static_cast<std::int64_t>(sizeof(float)),
                  static_cast<std::size_t>(across.length) * sizeof(float));
    }
  std::vector<Tensor> inputs;
  inputs.push_back(std::move(region));
  for (const auto& [name, place] : {std::pair{kRow, tile.row}, {kColumn, tile.column}}) {
    const float value = static_cast<float>(place);
    Buffer number = Buffer::copy_of(std::as_bytes(std::span(&value, 1)));
    inputs.push_back({.spec = {.name = name, .dtype = DType::kFloat32, .shape = {1}}, .data = std::move(number)});
  }
  return inputs;
}

void place_tile(const TiledPart& part, const Tile& tile, std::span<const std::byte> made, std::span<std::byte> whole) {
  const std::int64_t rows = part.output.shape[2];
  const std::int64_t columns = part.output.shape[3];
  const std::size_t line = static_cast<std::size_t>(part.width) * sizeof(float);
  for (std::int64_t channel = 0; channel < part.output.shape[1]; ++channel)
    for (std::int64_t row = 0; row < part.height; ++row) {
      const std::int64_t to = (channel * rows + tile.row + row) * columns + tile.column;
      std::memcpy(whole.data() + to * static_cast<std::int64_t>(sizeof(float)),
                  made.data() + static_cast<std::size_t>(channel * part.height + row) * line, line);
    }
}

}  // namespace tideline
