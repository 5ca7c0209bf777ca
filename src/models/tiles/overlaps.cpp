#include "models/tiles/overlaps.h"

#include <algorithm>
#include <cstring>
#include <limits>
#include <map>
#include <ranges>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/onnx_nodes.h"
#include "models/tiles/picture_part.h"

namespace tideline {
namespace {

using Side = OverlapTiles::Side;

constexpr const char* kPlaces = "tile.places";
// Pad and Slice take their places as inputs from then on.
constexpr std::int64_t kOpsetLeast = 11;

constexpr std::size_t axis_of(Side side) { return side == Side::kUp || side == Side::kDown ? 0 : 1; }
constexpr Side opposite(Side side) { return static_cast<Side>(side ^ 1U); }
constexpr bool is_before(Side side) { return side == Side::kUp || side == Side::kLeft; }

Error too_small() {
  return Error{ErrorCode::kUnsupported,
               "the tiles are so small that their neighbours compute all of a layer: use a coarser grid, an earlier "
               "--last-block, or omit --reuse"};
}

// What a tile needs of each tensor along one side, and which points of it the tile computes.
struct Lines {
  std::map<std::string, PointSpan> reads;
  std::map<std::string, PointSpan> makes;
};

class OverlapMaker {
 public:
  OverlapMaker(PicturePart part, const TileGrid& grid) : part_(std::move(part)), parts_{grid.rows, grid.columns} {}

  Result<OverlapTiles> make() {
    TIDELINE_CHECK_OK(look());
    find_shared();
    TIDELINE_CHECK_OK(spread());
    write();
    return fill();
  }

 private:
  // Numbers of the input that says what lies where.
  struct Use {
    enum Kind : std::uint8_t { kRead, kPad, kHandOn } kind = kRead;
    int op = 0;          // kRead, kPad
    std::string tensor;  // that is read, or handed on
    Side side = Side::kUp;
  };
  // How a tile is computed along each side.
  using Ways = std::array<const Lines*, 2>;

  const onnx::GraphProto& graph() const { return part_.graph(); }
  const onnx::NodeProto& op(int n) const { return graph().node(n); }
  const std::string& picture() const { return graph().input(0).name(); }
  const std::string& result() const { return graph().output(0).name(); }
  std::int64_t points(const std::string& name, std::size_t axis) const { return part_.shape(name)[axis + 2]; }
  bool is_cut(std::size_t axis) const { return parts_[axis] > 1; }

  Status look() {
    if (part_.opset() < kOpsetLeast)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("the model uses ONNX opset {}; reusing overlaps needs opset {} or later: omit --reuse",
                               part_.opset(), kOpsetLeast)};
    for (const std::size_t axis : {0, 1})
      if (parts_[axis] < 1 || parts_[axis] > points(result(), axis))
        return Error{ErrorCode::kInvalidArgument, fmt::format("{} x {} tiles of a result with {} x {} points", parts_[0],
                                                              parts_[1], points(result(), 0), points(result(), 1))};
    std::set<std::string> needed{result()};
    for (int n = graph().node_size() - 1; n >= 0; --n) {
      const std::string& made = op(n).output(0);
      if (part_.is_constant(made)) continue;
      const bool is_single = std::none_of(op(n).output().begin() + 1, op(n).output().end(),
                                          [&](const std::string& other) { return needed.contains(other); });
      if (!is_single)
        return Error{ErrorCode::kUnsupported, fmt::format("'{}' ({}) has several results", printable(made), op(n).op_type())};
      if (!needed.contains(made)) continue;
      ops_.push_back(n);
      for (const std::string& name : op(n).input())
        if (!part_.is_constant(name)) {
          needed.insert(name);
          ++readers_[name];
        }
    }
    std::reverse(ops_.begin(), ops_.end());
    if (readers_.contains(result()))
      return Error{ErrorCode::kUnsupported, fmt::format("'{}' is read inside the part too", printable(result()))};
    return {};
  }

  // Tensors of which neighbours may compute the same points: some op reads a point for two of its results.
  void find_shared() {
    for (const int n : ops_)
      for (const std::string& name : op(n).input()) {
        if (part_.is_constant(name) || name == picture()) continue;
        const auto& sides = part_.reach(n).sides;
        const bool overlaps =
            (is_cut(0) && sides[0].extent > sides[0].stride) || (is_cut(1) && sides[1].extent > sides[1].stride);
        if (overlaps || readers_[name] > 1) shared_.insert(name);
      }
  }

  // What the op reads of an input; it may lie beyond the ends.
  PointSpan read_by(int n, std::size_t axis, const PointSpan& made) const {
    const Reach& reach = part_.reach(n).sides[axis];
    return {made.begin * reach.stride - reach.padding, (made.end - 1) * reach.stride - reach.padding + reach.extent};
  }
  PointSpan inside(const std::string& name, std::size_t axis, const PointSpan& span) const {
    return {std::max<std::int64_t>(span.begin, 0), std::min(span.end, points(name, axis))};
  }

  // Back from the tile's result. `before`, `after`: neighbours whose points are not computed again; null for one that has none.
  Result<Lines> lines_of(std::size_t axis, const PointSpan& tile, const Lines* before, const Lines* after) const {
    Lines lines;
    lines.reads[result()] = tile;
    for (const int n : std::views::reverse(ops_)) {
      const std::string& name = op(n).output(0);
      PointSpan made = lines.reads.at(name);
      if (shared_.contains(name)) {
        if (before != nullptr) made.begin = std::max(made.begin, before->makes.at(name).end);
        if (after != nullptr) made.end = std::min(made.end, after->makes.at(name).begin);
      }
      if (made.size() < 1) return too_small();
      lines.makes[name] = made;
      for (const std::string& input : op(n).input()) {
        if (part_.is_constant(input)) continue;
        const PointSpan read = inside(input, axis, read_by(n, axis, made));
        if (read.size() < 1) return too_small();
        const auto [known, is_new] = lines.reads.try_emplace(input, read);
        if (!is_new) known->second = {std::min(known->second.begin, read.begin), std::max(known->second.end, read.end)};
      }
    }
    return lines;
  }

  Status spread() {
    for (const std::size_t axis : {0, 1}) {
      const std::int64_t all = points(result(), axis);
      const std::int64_t count = parts_[axis];
      const auto tile = [&](std::int64_t i) { return PointSpan{i * all / count, (i + 1) * all / count}; };
      for (std::int64_t i = 0; i < count; ++i) {
        TIDELINE_TRY(Lines lines, lines_of(axis, tile(i), nullptr, nullptr));
        alone_[axis].push_back(std::move(lines));
      }
      for (std::int64_t i = 0; i < count; ++i) {
        const auto place = static_cast<std::size_t>(i);
        TIDELINE_TRY(Lines lines, lines_of(axis, tile(i), i > 0 ? &alone_[axis][place - 1] : nullptr,
                                           i + 1 < count ? &alone_[axis][place + 1] : nullptr));
        sharing_[axis].push_back(std::move(lines));
      }
    }
    return {};
  }

  // The model of all tiles.
  void write() {
    model_.set_ir_version(std::max<std::int64_t>(part_.model().ir_version(), 4));
    model_.set_producer_name("tideline");
    *model_.mutable_opset_import() = part_.model().opset_import();
    onnx::GraphProto& made = *model_.mutable_graph();
    made.set_name(graph().name());
    *made.mutable_initializer() = graph().initializer();
    *made.mutable_sparse_initializer() = graph().sparse_initializer();
    add_value(*made.add_input(), picture(), part_.shape(picture())[1]);
    onnx::ValueInfoProto& places = *made.add_input();
    places.set_name(kPlaces);
    places.mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::INT64);
    add_value(*made.add_output(), result(), part_.shape(result())[1]);
    auto next = ops_.begin();
    for (int n = 0; n < graph().node_size(); ++n) {
      if (part_.is_constant(op(n).output(0))) {
        *made.add_node() = op(n);
      } else if (next != ops_.end() && *next == n) {
        ++next;
        write_op(n);
        if (shared_.contains(op(n).output(0))) join(op(n).output(0));
      }
    }
    places.mutable_type()->mutable_tensor_type()->mutable_shape()->add_dim()->set_dim_value(places_);
  }

  void write_op(int n) {
    onnx::NodeProto node = op(n);
    const OpReach& reach = part_.reach(n);
    const bool pads = reach.sides[0].pads() || reach.sides[1].pads();
    for (std::string& name : *node.mutable_input()) {
      if (part_.is_constant(name)) continue;
      const std::string tensor = name;
      if (const auto whole = joined_.find(tensor); whole != joined_.end()) name = whole->second;
      // Another op may read more of it.
      if (readers_[tensor] > 1) name = sliced(name, {.kind = Use::kRead, .op = n, .tensor = tensor});
      if (pads) name = padded(name, {.kind = Use::kPad, .op = n, .tensor = tensor}, reach.pads_lowest);
    }
    if (!reach.is_pointwise) leave_out_padding(node);
    *model_.mutable_graph()->add_node() = std::move(node);
  }

  // What the tile makes of the tensor between what its neighbours have made; and what they get of it.
  void join(const std::string& tensor) {
    std::string whole = tensor;
    for (const std::size_t axis : {0, 1}) {
      if (!is_cut(axis)) continue;
      const Side first = axis == 0 ? Side::kUp : Side::kLeft;
      const std::string before = border(tensor, first);
      const std::string after = border(tensor, opposite(first));
      const std::string all = fresh_name();
      set_attribute(add("Concat", {before, whole, after}, all), "axis", static_cast<std::int64_t>(axis) + 2);
      whole = all;
    }
    joined_[tensor] = whole;
  }
  std::string border(const std::string& tensor, Side side) {
    const std::int64_t channels = part_.shape(tensor)[1];
    const std::string name = fmt::format("tile.border{}", borders_.size());
    const std::string handed = fmt::format("tile.handed{}", borders_.size());
    borders_.push_back({channels, side});
    bordered_.push_back(tensor);
    add_value(*model_.mutable_graph()->add_input(), name, channels);
    const std::string cut = sliced(tensor, {.kind = Use::kHandOn, .tensor = tensor, .side = side});
    add("Identity", {cut}, handed);
    add_value(*model_.mutable_graph()->add_output(), handed, channels);
    return name;
  }

  onnx::NodeProto& add(const char* type, const std::vector<std::string>& inputs, const std::string& output) {
    return add_node(*model_.mutable_graph(), type, inputs, output);
  }
  static void add_value(onnx::ValueInfoProto& value, const std::string& name, std::int64_t channels) {
    value.set_name(name);
    auto& type = *value.mutable_type()->mutable_tensor_type();
    type.set_elem_type(onnx::TensorProto::FLOAT);
    type.mutable_shape()->add_dim()->set_dim_value(1);
    type.mutable_shape()->add_dim()->set_dim_value(channels);
    // Rows and columns: any.
    type.mutable_shape()->add_dim();
    type.mutable_shape()->add_dim();
  }
  std::string fresh_name() { return fmt::format("tile.{}", next_name_++); }
  std::string constant(const std::vector<std::int64_t>& values) {
    std::string name = fresh_name();
    add_constant(*model_.mutable_graph(), name, values, {static_cast<std::int64_t>(values.size())});
    return name;
  }
  // The next numbers of the input that says what lies where.
  std::string next_places(std::int64_t count) {
    std::string name = fresh_name();
    add("Slice", {kPlaces, constant({places_}), constant({places_ + count}), constant({0})}, name);
    places_ += count;
    return name;
  }
  std::string sliced(const std::string& name, Use use) {
    uses_.push_back(std::move(use));
    const std::string begin = next_places(2), end = next_places(2);
    std::string slice = fresh_name();
    add("Slice", {name, begin, end, constant({2, 3})}, slice);
    return slice;
  }
  std::string padded(const std::string& name, Use use, bool lowest) {
    uses_.push_back(std::move(use));
    std::string& value = pad_values_[lowest ? 1 : 0];
    if (value.empty()) {
      value = fresh_name();
      add_constant(*model_.mutable_graph(), value, std::vector<float>{lowest ? std::numeric_limits<float>::lowest() : 0}, {});
    }
    const std::string pads = next_places(8);
    std::string made = fresh_name();
    add("Pad", {name, pads, value}, made);
    return made;
  }

  // The points of a neighbour's tile that lie on its `side` beyond those that it computes.
  static std::array<PointSpan, 2> border_of(const std::string& tensor, const Ways& tile, Side side) {
    std::array<PointSpan, 2> spans;
    for (const std::size_t axis : {0, 1}) {
      const PointSpan& read = tile[axis]->reads.at(tensor);
      const PointSpan& made = tile[axis]->makes.at(tensor);
      if (axis == axis_of(side))
        spans[axis] = is_before(side) ? PointSpan{read.begin, made.begin} : PointSpan{made.end, read.end};
      else
        // Rows are joined first, so that columns have all rows.
        spans[axis] = axis == 0 ? read : made;
    }
    return spans;
  }

  // `neighbours`: those that get something, by Side; without lines they get nothing.
  OverlapTiles::Form form_of(const Ways& tile, const std::array<Ways, 4>& neighbours) const {
    OverlapTiles::Form form;
    for (const std::size_t axis : {0, 1}) form.region[axis] = tile[axis]->reads.at(picture());
    for (const Use& use : uses_) {
      std::array<std::int64_t, 4> numbers{};
      if (use.kind == Use::kHandOn) {
        const Ways& to = neighbours[use.side];
        if (to[0] != nullptr) {
          const auto spans = border_of(use.tensor, to, opposite(use.side));
          for (const std::size_t axis : {0, 1}) {
            const std::int64_t begin = tile[axis]->makes.at(use.tensor).begin;
            numbers[axis] = spans[axis].begin - begin;
            numbers[axis + 2] = spans[axis].end - begin;
          }
        }
        form.places.insert(form.places.end(), numbers.begin(), numbers.end());
        continue;
      }
      for (const std::size_t axis : {0, 1}) {
        const PointSpan asked = read_by(use.op, axis, tile[axis]->makes.at(op(use.op).output(0)));
        const PointSpan read = inside(use.tensor, axis, asked);
        const std::int64_t begin = use.kind == Use::kRead ? tile[axis]->reads.at(use.tensor).begin : 0;
        numbers[axis] = use.kind == Use::kRead ? read.begin - begin : read.begin - asked.begin;
        numbers[axis + 2] = use.kind == Use::kRead ? read.end - begin : asked.end - read.end;
      }
      if (use.kind == Use::kRead)
        form.places.insert(form.places.end(), numbers.begin(), numbers.end());
      else
        form.places.insert(form.places.end(), {0, 0, numbers[0], numbers[1], 0, 0, numbers[2], numbers[3]});
    }
    for (std::size_t i = 0; i < borders_.size(); ++i) {
      const auto spans = border_of(bordered_[i], tile, borders_[i].side);
      form.borders.push_back({spans[0].size(), spans[1].size()});
    }
    double whole = 0;
    for (const int n : ops_) {
      const std::string& made = op(n).output(0);
      const double flops = part_.flops(made);
      double share = 1;
      for (const std::size_t axis : {0, 1})
        share *= static_cast<double>(tile[axis]->makes.at(made).size()) / static_cast<double>(points(made, axis));
      whole += flops;
      form.work += flops * share;
    }
    if (whole > 0) form.work /= whole;
    return form;
  }

  Result<OverlapTiles> fill() {
    OverlapTiles made{.onnx = model_.SerializeAsString(),
                      .input = part_.spec_of(picture()),
                      .output = part_.spec_of(result()),
                      .tiles = {},
                      .borders = borders_};
    const auto ways = [](const std::array<std::vector<Lines>, 2>& lines, std::int64_t row, std::int64_t column) {
      return Ways{&lines[0][static_cast<std::size_t>(row)], &lines[1][static_cast<std::size_t>(column)]};
    };
    for (std::int64_t row = 0; row < parts_[0]; ++row)
      for (std::int64_t column = 0; column < parts_[1]; ++column) {
        OverlapTiles::Tile tile{.hands_on = (row + column) % 2 == 0};
        std::array<Ways, 4> takers{};
        for (const Side side : {Side::kUp, Side::kDown, Side::kLeft, Side::kRight}) {
          const std::int64_t to_row = row + (side == Side::kUp ? -1 : side == Side::kDown ? 1 : 0);
          const std::int64_t to_column = column + (side == Side::kLeft ? -1 : side == Side::kRight ? 1 : 0);
          if (to_row < 0 || to_column < 0 || to_row >= parts_[0] || to_column >= parts_[1]) continue;
          tile.neighbours[side] = static_cast<std::size_t>(to_row * parts_[1] + to_column);
          if (tile.hands_on) takers[side] = ways(sharing_, to_row, to_column);
        }
        const Ways alone = ways(alone_, row, column);
        for (const std::size_t axis : {0, 1}) tile.result[axis] = alone[axis]->makes.at(result());
        tile.alone = form_of(alone, takers);
        if (!tile.hands_on) {
          tile.sharing = form_of(ways(sharing_, row, column), takers);
          for (std::size_t i = 0; i < borders_.size(); ++i)
            made.handed_bytes +=
                static_cast<Bytes>(borders_[i].channels * tile.sharing->borders[i][0] * tile.sharing->borders[i][1]) *
                sizeof(float);
        }
        made.tiles.push_back(std::move(tile));
      }
    return made;
  }

  const PicturePart part_;
  const std::array<std::int64_t, 2> parts_;  // of rows, of columns
  std::vector<int> ops_;                     // that the result is made of
  std::map<std::string, int> readers_;
  std::set<std::string> shared_;
  std::array<std::vector<Lines>, 2> alone_;
  std::array<std::vector<Lines>, 2> sharing_;
  onnx::ModelProto model_;
  std::map<std::string, std::string> joined_;
  std::vector<OverlapTiles::Border> borders_;
  std::vector<std::string> bordered_;  // the tensor of each of them
  std::vector<Use> uses_;
  std::array<std::string, 2> pad_values_;
  std::int64_t places_ = 0;
  int next_name_ = 0;
};

Tensor float_tensor(std::string name, std::vector<std::int64_t> shape) {
  std::size_t count = 1;
  for (const std::int64_t dim : shape) count *= static_cast<std::size_t>(dim);
  Buffer data(count * sizeof(float));
  return {.spec = {.name = std::move(name), .dtype = DType::kFloat32, .shape = std::move(shape)}, .data = std::move(data)};
}

// Between a whole picture and a region of it.
template <class Copy>
void each_line(const TensorSpec& whole, const std::array<PointSpan, 2>& region, const Copy& copy) {
  const std::int64_t rows = whole.shape[2];
  const std::int64_t columns = whole.shape[3];
  const auto bytes = [](std::int64_t points) { return static_cast<std::size_t>(points) * sizeof(float); };
  std::size_t at = 0;
  for (std::int64_t channel = 0; channel < whole.shape[1]; ++channel)
    for (std::int64_t row = region[0].begin; row < region[0].end; ++row, at += bytes(region[1].size()))
      copy(bytes((channel * rows + row) * columns + region[1].begin), at, bytes(region[1].size()));
}

}  // namespace

Result<OverlapTiles> make_overlap_tiles(const Model& model, const Chain& chain, std::uint32_t first_block,
                                        std::uint32_t last_block, const TileGrid& grid) {
  TIDELINE_TRY(PicturePart part, PicturePart::make(model, chain, first_block, last_block));
  if (part.opset() >= kOpsetLeast) part.replace_splits();
  return OverlapMaker(std::move(part), grid).make();
}

Result<std::vector<Tensor>> overlap_inputs(const OverlapTiles& part, const OverlapTiles::Form& form,
                                           std::span<const std::byte> picture,
                                           const std::array<const std::vector<Tensor>*, 4>& from) {
  std::vector<Tensor> inputs;
  inputs.push_back(float_tensor(part.input.name, {1, part.input.shape[1], form.region[0].size(), form.region[1].size()}));
  each_line(part.input, form.region, [&](std::size_t whole, std::size_t region, std::size_t bytes) {
    std::memcpy(inputs[0].data.data() + region, picture.data() + whole, bytes);
  });
  Buffer places = Buffer::copy_of(std::as_bytes(std::span(form.places)));
  inputs.push_back({.spec = {.name = kPlaces, .dtype = DType::kInt64, .shape = {static_cast<std::int64_t>(form.places.size())}},
                    .data = std::move(places)});
  for (std::size_t i = 0; i < part.borders.size(); ++i) {
    const OverlapTiles::Border& border = part.borders[i];
    Tensor taken = float_tensor(fmt::format("tile.border{}", i), {1, border.channels, form.borders[i][0], form.borders[i][1]});
    if (!taken.data.empty()) {
      // Borders of a tensor come in pairs, and what lies above this tile the other has below it.
      const std::size_t place = 1 + (i ^ 1U);
      const std::vector<Tensor>* outputs = from.at(border.side);
      if (outputs == nullptr || place >= outputs->size() || (*outputs)[place].spec.shape != taken.spec.shape ||
          (*outputs)[place].data.size() != taken.data.size())
        return Error{ErrorCode::kCorrupt, "a neighbouring tile sent data that does not match this tile"};
      taken.data = Buffer::copy_of((*outputs)[place].data.span());
    }
    inputs.push_back(std::move(taken));
  }
  return inputs;
}

Status place_overlap_tile(const OverlapTiles& part, const OverlapTiles::Tile& tile, const Tensor& made,
                          std::span<std::byte> whole) {
  const std::vector<std::int64_t> shape{1, part.output.shape[1], tile.result[0].size(), tile.result[1].size()};
  if (made.spec.shape != shape || made.data.size() != static_cast<std::size_t>(shape[1] * shape[2] * shape[3]) * sizeof(float))
    return Error{ErrorCode::kCorrupt, "a worker returned a result of the wrong size"};
  each_line(part.output, tile.result, [&](std::size_t to, std::size_t from, std::size_t bytes) {
    std::memcpy(whole.data() + to, made.data.data() + from, bytes);
  });
  return {};
}

}  // namespace tideline
